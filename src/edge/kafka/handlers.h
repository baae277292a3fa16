// edge/kafka/handlers.h: one handler for each API of proto/kafka/messages.def, such as
// serve_list_offsets(). The exchange outlives the task of a handler.
#pragma once

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

#define SHARED(...)
#define API(key, name, space, ...) \
    port::Task<kafka::space::Response> serve_##space(Exchange&, kafka::space::Request);
#include "proto/kafka/messages.def"

// Reads the request, runs its handler, and writes the response to Exchange::out. If the request
// cannot be read, Exchange::in has failed and nothing was done.
template <typename Request>
port::Task<> serve_with(port::Task<typename Request::Answer> (*handler)(Exchange&, Request),
                        Exchange& exchange) {
    auto request = kafka::read_message<Request>(exchange.in, exchange.version);
    if (!exchange.in.ok()) co_return;
    exchange.count_elements();
    auto response = co_await handler(exchange, std::move(request));
    if (exchange.has_response) write_message(exchange.out, exchange.version, std::move(response));
}

// Calls serve_with() with the handler of the request's API.
port::Task<> serve_any(Exchange& exchange);

// Admits a client that has not used SASL, as the user of its certificate or as `default`.
// Returns why that is not possible, or nothing.
std::optional<std::string> admit_without_password(KafkaParts& parts, Line& line);

}  // namespace asterias::edge_kafka
