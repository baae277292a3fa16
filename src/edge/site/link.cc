#include "edge/site/link.h"

#include <deque>

#include "base/text.h"
#include "core/site/limits.def"
#include "core/site/roles.h"
#include "edge/shared/http_client.h"
#include "port/co_try.h"
#include "wire/json/json.h"

namespace asterias::edge_site {
namespace {

// A stop cannot interrupt a lookup or a connect, so a node that shuts down may wait this long.
constexpr Duration kDialTime = seconds(3);
constexpr size_t kQuotedBytesMost = 300;
constexpr http::ResponseLimits kReplyLimits{.total_bytes = site::kReplyBytesMax +
                                                           http::ResponseLimits{}.head_bytes};

// A connection to a node of the other site.
struct Exchange {
    Exchange(port::Shard& shard, std::unique_ptr<port::Connection> connection, std::string own_host)
        : client(shard, std::move(connection)), host(std::move(own_host)) {}

    edge::HttpClient client;
    const std::string host;  // the value of the header Host
};

// Returns the body of a response with the status 200. Errors: Unavailable.
Result<Bytes> body_of(const http::Response& response) {
    const auto has_failed = [&](Errc code) {
        return response.failure && response.failure->code == code;
    };
    if (response.ends_with_connection || (has_failed(Errc::Corrupt) && response.status == 0))
        return fail(Errc::Unavailable, "this is not the HTTP port of a node");
    if (has_failed(Errc::Corrupt)) return fail(Errc::Unavailable, "its response is malformed");
    if (has_failed(Errc::Limit) || response.body.size() > site::kReplyBytesMax)
        return fail(Errc::Unavailable, "its response is too long (site-reply-bytes-max)");
    if (response.failure) return fail(Errc::Unavailable, response.failure->context);
    if (response.status == 200) return response.body;
    const std::string detail = json::parse_or_null(response.body.view()).string("detail");
    return fail(Errc::Unavailable, "it answers with the status " + std::to_string(response.status) +
                                       " " + without_controls(detail.substr(0, kQuotedBytesMost)));
}

class HttpLink final : public site::Link {
public:
    HttpLink(port::Shard& shard, std::function<ClientCertificate()> own)
        : shard_(shard), own_(std::move(own)) {}

    port::Task<Result<Bytes>> call(SiteCall wanted) override;
    void interrupt() override;
    void close() override {
        is_closed_ = true;
        idle_.clear();
        interrupt();
    }

private:
    using ExchangePtr = std::unique_ptr<Exchange>;

    struct Running : SiteCall {
        uint64_t interruptions = 0;  // before it began
    };

    bool has_ended(const Running& call) const {
        return is_closed_ || call.interruptions != interruptions_;
    }
    // `call` outlives these three tasks.
    port::Task<Result<Bytes>> try_all(const Running& call);
    port::Task<Result<Bytes>> post(const Running& call, std::string address);
    port::Task<Result<ExchangePtr>> dial(const Running& call, std::string address);

    port::Shard& shard_;
    const std::function<ClientCertificate()> own_;
    std::string present_;            // the address to try first
    std::vector<ExchangePtr> idle_;  // to `present_`
    std::vector<Exchange*> busy_;
    size_t running_ = 0;  // calls that are not urgent
    std::deque<port::OneShot<bool>*> waiting_;
    uint64_t interruptions_ = 0;
    bool is_closed_ = false;
};

port::Task<Result<Bytes>> HttpLink::call(SiteCall wanted) {
    const Running call{std::move(wanted), interruptions_};
    if (call.is_urgent) co_return co_await try_all(call);
    if (running_ < site::kConnectionsMax) {
        ++running_;
    } else {
        port::OneShot<bool> turn(shard_);
        waiting_.push_back(&turn);
        co_await turn;
    }
    auto reply = co_await try_all(call);
    if (waiting_.empty()) {
        --running_;
    } else {
        waiting_.front()->set(true);
        waiting_.pop_front();
    }
    co_return reply;
}

port::Task<Result<Bytes>> HttpLink::try_all(const Running& call) {
    std::vector<std::string> addresses = call.peer.addresses;
    if (const auto first = std::ranges::find(addresses, present_); first != addresses.end())
        std::ranges::rotate(addresses, first);
    std::string failures;
    for (const std::string& address : addresses) {
        if (has_ended(call)) break;
        const auto body = co_await post(call, address);
        Result<Bytes> reply;
        if (!body)
            reply = std::unexpected(body.error());
        else if (auto decoded = site::decode_reply(*body))
            reply = std::move(*decoded);
        else
            reply = fail(Errc::Unavailable, decoded.error().context);
        // Another node may be able to answer. A node that stops must not end the caller's work.
        if (reply ||
            (reply.error().code != Errc::Unavailable && reply.error().code != Errc::Closed))
            co_return reply;
        failures += (failures.empty() ? "" : "; ") + address + ": " + reply.error().context;
    }
    if (has_ended(call)) co_return fail(Errc::Cancelled, "the call was interrupted");
    co_return fail(Errc::Unavailable, failures.empty() ? "its address is not known" : failures);
}

port::Task<Result<Bytes>> HttpLink::post(const Running& call, std::string address) {
    std::erase_if(idle_, [](const ExchangePtr& one) { return !one->client.is_reusable(); });
    ExchangePtr exchange;
    if (address == present_ && !idle_.empty()) {
        exchange = std::move(idle_.back());
        idle_.pop_back();
    } else {
        auto made = co_await dial(call, address);
        if (!made) co_return fail(Errc::Unavailable, made.error().context);
        exchange = std::move(*made);
    }
    if (has_ended(call)) co_return fail(Errc::Cancelled, "the call was interrupted");
    busy_.push_back(exchange.get());
    edge::HttpClient::Request request{
        .target = std::string(kLinkPath),
        .headers = {{"Host", exchange->host}, {"Content-Type", std::string(kLinkType)}},
        .body = call.request,
        .limits = kReplyLimits,
        .timeout = call.patience,
        .restarts_timeout = true};
    const http::Response response = co_await exchange->client.send(std::move(request));
    auto body = body_of(response);
    std::erase(busy_, exchange.get());
    // After a cut, the idle connections are as dead as this one.
    if (body ? address != present_ : address == present_) idle_.clear();
    if (body) present_ = address;
    if (body && !is_closed_) idle_.push_back(std::move(exchange));
    co_return body;
}

port::Task<Result<HttpLink::ExchangePtr>> HttpLink::dial(const Running& call, std::string address) {
    const port::Address named = CO_TRY(port::Address::parse(address));
    const Duration within = std::min(call.patience, kDialTime);
    const std::vector<port::Address> found = CO_TRY(co_await shard_.net().look_up(named, within));
    Result<std::unique_ptr<port::Connection>> made = fail(Errc::Unavailable, "it has no address");
    const ClientCertificate own = own_ && call.peer.needs_tls ? own_() : ClientCertificate();
    for (const port::Address& numeric : found) {
        if (has_ended(call)) break;
        const port::ServerTrust trust{.name = numeric.host == named.host ? "" : named.host,
                                      .authorities = call.peer.authority,
                                      .own_certificates = own.chain,
                                      .own_key = own.key};
        if (call.peer.needs_tls)
            made = co_await shard_.net().connect_tls(numeric, trust, within);
        else
            made = co_await shard_.net().connect_plain(numeric, within);
        // The port takes a numeric Host without a setting.
        if (made)
            co_return std::make_unique<Exchange>(shard_, std::move(*made), numeric.describe());
    }
    co_return std::unexpected(made.error());
}

void HttpLink::interrupt() {
    ++interruptions_;
    for (Exchange* exchange : busy_)
        exchange->client.cancel();
}

}  // namespace

std::unique_ptr<site::Link> make_link(port::Shard& shard, std::function<ClientCertificate()> own) {
    return std::make_unique<HttpLink>(shard, std::move(own));
}

}  // namespace asterias::edge_site
