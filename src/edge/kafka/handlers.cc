#include "edge/kafka/handlers.h"

namespace asterias::edge_kafka {

port::Task<> serve_any(Exchange& exchange) {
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
