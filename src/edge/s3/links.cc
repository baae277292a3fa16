#include "edge/s3/links.h"

#include <algorithm>
#include <functional>

#include "base/ascii.h"
#include "core/users/users.h"
#include "edge/http/api.h"
#include "edge/shared/users/logins.h"
#include "facet/file_commands/api.h"
#include "proto/s3/signature.h"

namespace asterias::edge_s3 {
namespace {

struct LinkOrder {
    std::string path;          // BUCKET/KEY
    std::string scheme, host;  // the host has the port, unless that is the scheme's own
    int64_t life = int64_t{24} * 3600;
};

// The signature covers the header Host, so the host must have the form in which browsers send it.
Result<> set_link_endpoint(LinkOrder& order, std::string_view endpoint) {
    const std::string text = lower_case(endpoint);
    std::string_view host = text;
    order.scheme = take_prefix(host, "https://")  ? "https://"
                   : take_prefix(host, "http://") ? "http://"
                                                  : "";
    if (host.ends_with('/')) host.remove_suffix(1);
    const std::string_view usual_port = order.scheme == "https://" ? ":443" : ":80";
    if (host.ends_with(usual_port)) host.remove_suffix(usual_port.size());
    if (order.scheme.empty() || host.empty() ||
        host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:[]") != host.npos)
        return fail(Errc::InvalidArgument,
                    "the endpoint is the address of the S3 port with its scheme and without a "
                    "path, such as https://files.example.com:9000");
    order.host = host;
    return {};
}

// The S3 port accepts TLS if the HTTP port does.
std::string own_endpoint(const edge_http::Request& request, uint16_t s3_port) {
    std::string_view host = request.header("host").value_or("");
    if (!host.ends_with(']')) host = host.substr(0, host.rfind(':'));
    return (request.encrypted ? "https://" : "http://") + std::string(host) + ":" +
           std::to_string(s3_port);
}

Result<LinkOrder> link_order_of(const edge_http::Request& request, uint16_t s3_port) {
    const auto given = [&request](const char* name) {
        const auto found = request.query.find(name);
        return found == request.query.end() ? std::string() : found->second;
    };
    LinkOrder order;
    order.path = given("path");
    if (order.path.empty())
        return fail(Errc::InvalidArgument, "the parameter path names the file, as BUCKET/KEY");
    if (const std::string parts = order.path + "/"; parts.contains("/./") || parts.contains("/../"))
        return fail(Errc::InvalidArgument,
                    "browsers remove the parts . and .. from a link, so rename this file first");
    if (const std::string life = given("expires_s"); !life.empty())
        order.life = to_number<int64_t>(life).value_or(0);
    if (order.life < 1 || order.life > s3::kPresignedSecondsMax)
        return fail(Errc::InvalidArgument,
                    "a link lasts from 1 to 604800 seconds, which are 7 days "
                    "(s3-presigned-time-max)");
    const std::string endpoint = given("endpoint");
    TRY(set_link_endpoint(order, endpoint.empty() ? own_endpoint(request, s3_port) : endpoint));
    return order;
}

int64_t last_second_of(const users::Token& token) {
    return token.expires == 0 ? INT64_MAX : token.expires - 1;
}

// Returns the access key of the user that lasts longest, or null. It belongs to `user`.
const users::Token* signing_key_of(const edge::User& user, int64_t second) {
    if (!user.account) return nullptr;
    const users::Token* best = nullptr;
    for (const users::Token& token : user.account->user.tokens)
        if (token.is_access_key() && !token.is_sealed() &&
            last_second_of(token) > (best ? last_second_of(*best) : second))
            best = &token;
    return best;
}

edge_http::Response link_response(const LinkOrder& order, const edge::User& user,
                                  const edge::Gateway& gateway) {
    const edge::Logins logins(gateway.shard, gateway.options.guard, "http");
    const int64_t second = gateway.shard.clock().wall().millis() / 1000;
    const std::string path = s3::encoded_path("/" + order.path);
    std::string url = order.scheme + order.host + path;
    std::optional<int64_t> expires_ms;
    std::optional<std::string> key_id;
    if (const users::Token* key = signing_key_of(user, second)) {
        // A token that expires must not give access for longer through a link.
        int64_t last = std::min(second + order.life, last_second_of(*key));
        for (const users::Token& token : user.account->user.tokens)
            if (token.id == user.token) last = std::min(last, last_second_of(token));
        key_id = std::string(users::shown_id(*key));
        expires_ms = last * 1000;
        url += "?" + s3::presigned_query({.host = order.host,
                                          .path = path,
                                          .key_id = *key_id,
                                          .secret = key->digest,
                                          .second = second,
                                          .life = std::max<int64_t>(last - second, 0)});
    } else if (logins.has_users() && !user.is_guest) {
        return edge_http::problem(409,
                                  "NOKEY a link is signed with an access key, and this user has "
                                  "none. An administrator creates one with asterias user key " +
                                      std::string(user.shown_name()));
    }
    return edge_http::json_response(
        json::Object().add("url", url).add("expires_ms", expires_ms).add("key_id", key_id).text());
}

// The references outlive the task.
port::Task<edge_http::Response> serve_link(uint16_t s3_port, edge_http::Calls& calls,
                                           edge_http::Request& request) {
    if (auto refusal = edge_http::check_query(request, {"path", "expires_s", "endpoint"}))
        co_return std::move(*refusal);
    const auto order = link_order_of(request, s3_port);
    if (!order) co_return edge_http::problem(400, "ERR " + order.error().context);
    // An empty read has the checks of a download: the rights, the bucket's policy, and the file.
    edge::Call call;
    call.commands.push_back(api::FileGet{.path = order->path, .length = 0});
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    if (answer.failed()) co_return edge_http::response_of(answer);
    if (s3_port == 0)
        co_return edge_http::problem(409,
                                     "ERR a link leads to the S3 port, and this node has none. "
                                     "Start the node with --s3-port 9000");
    co_return link_response(*order, request.user, calls.gateway());
}

}  // namespace

void add_link_route(uint16_t s3_port, edge_http::Api& api) {
    api.add("/v1/file/link", "GET", std::bind_front(serve_link, s3_port));
}

}  // namespace asterias::edge_s3
