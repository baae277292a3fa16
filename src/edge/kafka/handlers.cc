#include "edge/kafka/handlers.h"

#include "edge/kafka/rights/quotas.h"

namespace asterias::edge_kafka {
namespace {

template <typename Request>
port::Task<> serve_with(port::Task<typename Request::Answer> (*handler)(Exchange&, Request),
                        Exchange& exchange) {
    auto request = kafka::read_message<Request>(exchange.in, exchange.version);
    if (!exchange.in.ok()) co_return;
    exchange.count_elements();
    auto response = co_await handler(exchange, std::move(request));
    if (exchange.has_response) write_message(exchange.out, exchange.version, std::move(response));
}

}  // namespace

port::Task<> serve(Exchange& exchange) {
    if (exchange.line->allowance) {
        if (exchange.api.key == ApiKey::Produce) return serve_with(produce_within_quota, exchange);
        if (exchange.api.key == ApiKey::Fetch) return serve_with(fetch_within_quota, exchange);
    }
#define SHARED(...)
#define API(number, name, space, ...) \
    if (exchange.api.key == ApiKey::name) return serve_with(serve_##space, exchange);
#include "proto/kafka/messages.def"
    std::unreachable();
}

// A client that asks in a later version reads the answer as version 0, and asks again.
port::Task<kafka::api_versions::Response> serve_api_versions(Exchange& exchange,
                                                             kafka::api_versions::Request) {
    kafka::api_versions::Response response;
    if (exchange.version != exchange.header.version) response.code = Code::UnsupportedVersion;
    for (const Api& api : kafka::all_apis())
        response.apis.push_back({std::to_underlying(api.key), api.version_min, api.version_max});
    co_return response;
}

}  // namespace asterias::edge_kafka
