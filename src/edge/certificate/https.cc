#include "edge/certificate/https.h"

#include "edge/certificate/limits.def"
#include "port/co_try.h"
#include "port/net.h"
#include "proto/acme/objects.h"
#include "proto/http/url.h"

namespace asterias::edge_certificate {
namespace {

// A stop cannot interrupt a lookup or a connect, so a node that shuts down may wait this long.
constexpr Duration kDialTime = seconds(5);

class Receiver final : public port::ConnectionHandler {
public:
    Receiver(Errand& errand, bool is_for_head) : reader(is_for_head), errand_(errand) {}

    acme::ResponseReader reader;

private:
    port::Consumed on_data(const Bytes& available) override {
        const size_t taken = reader.read(available.view());
        if (reader.result) errand_.wake();
        return {taken, 0};
    }
    void on_end_of_stream() override {
        reader.end();
        errand_.wake();
    }
    void on_closed(const Error&) override { on_end_of_stream(); }

    Errand& errand_;
};

// The references outlive the task.
port::Task<Result<std::unique_ptr<port::Connection>>> dial(Errand& errand,
                                                           const http::Endpoint& url,
                                                           const std::string& authorities) {
    port::Net& net = errand.shard.net();
    const port::Address server{url.host, url.port};
    const port::ServerTrust trust{.name = url.host, .authorities = authorities};
    const std::vector<port::Address> addresses = CO_TRY(co_await net.look_up(server, kDialTime));
    // The error of the first address is reported, because the resolver prefers that address.
    std::optional<Error> first;
    for (const port::Address& address : addresses) {
        if (errand.is_stopped()) break;
        auto made = co_await net.connect_tls(address, trust, kDialTime);
        if (made) co_return std::move(*made);
        if (!first) first = made.error();
    }
    co_return std::unexpected(first.value_or(Error{Errc::Unavailable, "no address was tried"}));
}

std::string text_of(const HttpsRequest& request, const http::Endpoint& url) {
    const std::string head = std::string(request.method) + " " + url.target +
                             " HTTP/1.1\r\nHost: " + url.authority +
                             "\r\nUser-Agent: asterias\r\nConnection: close\r\n";
    if (request.body.empty()) return head + "\r\n";
    return head + "Content-Type: application/jose+json\r\nContent-Length: " +
           std::to_string(request.body.size()) + "\r\n\r\n" + request.body;
}

}  // namespace

port::Task<Result<acme::Response>> send_https(Errand& errand, HttpsRequest request) {
    const http::Endpoint url = CO_TRY(acme::read_url(request.url));
    Receiver receiver(errand, request.method == "HEAD");
    const auto connection = co_await dial(errand, url, request.authorities);
    if (!connection)
        co_return fail(connection.error().code,
                       url.authority + " cannot be reached: " + connection.error().describe());
    if (errand.is_stopped()) co_return fail(Errc::Cancelled, "the attempt was stopped");
    const std::string text = text_of(request, url);
    (*connection)->start(receiver);
    (*connection)->out().append(std::string_view(text));
    const std::function<bool()> has_result = [&] { return receiver.reader.result.has_value(); };
    if (!co_await errand.wait(kResponseTimeMax, has_result))
        co_return fail(Errc::Timeout,
                       url.authority + " has not responded in time (acme-response-time-max)");
    co_return std::move(*receiver.reader.result);
}

}  // namespace asterias::edge_certificate
