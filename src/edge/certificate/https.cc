#include "edge/certificate/https.h"

#include "edge/certificate/limits.def"
#include "edge/shared/http_client.h"
#include "port/co_try.h"
#include "port/net.h"
#include "proto/acme/objects.h"
#include "proto/http/url.h"

namespace asterias::edge_certificate {
namespace {

// A stop cannot interrupt a lookup or a connect, so a node that shuts down may wait this long.
constexpr Duration kDialTime = seconds(5);

// The references outlive the task.
port::Task<Result<std::unique_ptr<port::Connection>>> dial(StoppableWaits& task_waits,
                                                           const http::Endpoint& url,
                                                           const std::string& authorities) {
    port::Net& net = task_waits.shard.net();
    const port::Address server{url.host, url.port};
    const port::ServerTrust trust{.name = url.host, .authorities = authorities};
    const std::vector<port::Address> addresses = CO_TRY(co_await net.look_up(server, kDialTime));
    // The error of the first address is reported, because the resolver prefers that address.
    std::optional<Error> first;
    for (const port::Address& address : addresses) {
        if (task_waits.is_stopped()) break;
        auto made = co_await net.connect_tls(address, trust, kDialTime);
        if (made) co_return std::move(*made);
        if (!first) first = made.error();
    }
    co_return std::unexpected(first.value_or(Error{Errc::Unavailable, "no address was tried"}));
}

edge::HttpClient::Request http_request_of(const HttpsRequest& request, const http::Endpoint& url) {
    http::Pairs headers{
        {"Host", url.authority}, {"User-Agent", "asterias"}, {"Connection", "close"}};
    if (!request.body.empty()) headers.emplace_back("Content-Type", "application/jose+json");
    return {
        .method = std::string(request.method),
        .target = url.target,
        .headers = std::move(headers),
        .body = Bytes::copy(request.body),
        .limits = {.head_bytes = acme::kResponseBytesMax, .total_bytes = acme::kResponseBytesMax},
        .timeout = kResponseTimeMax};
}

}  // namespace

port::Task<Result<acme::Response>> send_https(StoppableWaits& task_waits, HttpsRequest request) {
    const http::Endpoint url = CO_TRY(acme::read_url(request.url));
    auto connection = co_await dial(task_waits, url, request.authorities);
    if (!connection)
        co_return fail(connection.error().code,
                       url.authority + " cannot be reached: " + connection.error().describe());
    if (task_waits.is_stopped()) co_return fail(Errc::Cancelled, "the attempt was stopped");
    edge::HttpClient client(task_waits.shard, std::move(*connection));
    task_waits.on_stop = [&client] { client.cancel(); };
    const http::Response response = co_await client.send(http_request_of(request, url));
    task_waits.on_stop = nullptr;
    if (task_waits.is_stopped() || (response.failure && response.failure->code == Errc::Timeout))
        co_return fail(Errc::Timeout,
                       url.authority + " has not responded in time (acme-response-time-max)");
    co_return acme::response_of(response);
}

}  // namespace asterias::edge_certificate
