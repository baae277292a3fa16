#include "tool/dev/dev_forward.h"

#include "client/client.h"
#include "port/sync.h"
#include "proto/http/message.h"

namespace asterias::app {
namespace {

// Reads until the node closes the connection.
struct Reader final : port::ConnectionHandler {
    explicit Reader(port::Shard& shard) : ended(shard) {}
    port::Consumed on_data(const Bytes& available) override {
        text += available.view();
        return {available.size(), 0};
    }
    void on_end_of_stream() override { ended.notify(); }
    void on_closed(const Error&) override { ended.notify(); }

    std::string text;
    port::Signal ended;
};

// Parses everything that a node sent before closing the connection, which is never chunked. libcurl
// is not used, because it would block the shard. Returns no value if the answer is incomplete.
std::optional<HttpAnswer> parse_http_answer(const std::string& all) {
    size_t at = 0;
    const auto text = http::HeadScanner().next(all, at, all.size(), /*is_response=*/true);
    http::Message head;
    if (!text || !*text || http::parse_response(**text, head) || head.length > all.size() - at)
        return std::nullopt;
    return HttpAnswer{head.status, all.substr(at)};
}

}  // namespace

port::Task<edge_http::Response> forward_to(port::Shard& shard, std::vector<port::Address> nodes,
                                           Forwarded request) {
    for (const auto& node : nodes) {
        Reader reader(shard);
        const auto connection = co_await shard.net().connect(node, "", seconds(1));
        if (!connection) continue;
        Chain& out = (*connection)->out();
        out.append(request.method + " " + request.target + " HTTP/1.1\r\nHost: " + node.describe() +
                   (request.authorization.empty() ? "" : "\r\nAuthorization: ") +
                   request.authorization + "\r\nConnection: close\r\nContent-Length: " +
                   std::to_string(request.body.size()) + "\r\n\r\n");
        out.append(request.body);
        (*connection)->start(reader);
        const auto timer =
            shard.timers().after(request.timeout, [&reader] { reader.ended.notify(); });
        co_await reader.ended.wait();
        shard.timers().cancel(timer);
        auto answer = parse_http_answer(reader.text);
        if (!answer)
            co_return edge_http::problem(
                504, "the node at " + node.describe() +
                         " did not answer. A change may or may not take effect");
        auto response = edge_http::json_response(std::move(answer->body), answer->code);
        if (response.code >= 400) response.type = edge_http::kProblem;
        co_return response;
    }
    co_return edge_http::problem(503, "nothing was done: no node is running. Restart one");
}

}  // namespace asterias::app
