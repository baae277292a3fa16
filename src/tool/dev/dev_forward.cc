#include "tool/dev/dev_forward.h"

#include "edge/shared/http_client.h"

namespace asterias::app {
namespace {

constexpr size_t kForwardedBytesMost = size_t{1} << 30;

}  // namespace

// libcurl is not used, because it would block the shard.
port::Task<edge_http::Response> forward_to(port::Shard& shard, std::vector<port::Address> nodes,
                                           Forwarded request) {
    for (const auto& node : nodes) {
        auto connection = co_await shard.net().connect(node, "", seconds(1));
        if (!connection) continue;
        edge::HttpClient::Request sent{
            .method = request.method,
            .target = request.target,
            .headers = {{"Host", node.describe()}, {"Connection", "close"}},
            .body = request.body,
            .limits = {.total_bytes = kForwardedBytesMost},
            .timeout = request.timeout};
        if (!request.authorization.empty())
            sent.headers.emplace_back("Authorization", request.authorization);
        edge::HttpClient client(shard, std::move(*connection));
        const http::Response answer = co_await client.send(std::move(sent));
        if (answer.failure)
            co_return edge_http::problem(
                504, "the node at " + node.describe() +
                         " did not answer. A change may or may not take effect");
        auto response = edge_http::json_response(answer.body.str(), answer.status);
        if (response.code >= 400) response.type = edge_http::kProblem;
        co_return response;
    }
    co_return edge_http::problem(503, "nothing was done: no node is running. Restart one");
}

}  // namespace asterias::app
