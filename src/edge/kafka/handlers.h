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
port::Task<> serve(Exchange& exchange);

// Admits a client that has not used SASL, as the user of its certificate or as `default`.
// Returns why that is not possible, or nothing.
std::optional<std::string> admit_without_password(KafkaParts& parts, Line& line);

}  // namespace asterias::edge_kafka
