#include "edge/certificate/client.h"

#include "edge/certificate/limits.def"
#include "edge/shared/http_client.h"
#include "port/co_try.h"
#include "port/net.h"
#include "proto/acme/objects.h"
#include "proto/http/url.h"
#include "wire/json/writer.h"

namespace asterias::edge_certificate {

// One request to a certificate authority, on a connection of its own.
// No redirect is followed. Threading: the shard of `task_waits`.
struct HttpsRequest {
    std::string_view method;  // a literal
    std::string url;
    std::string authorities;  // as in port::ServerTrust
    std::string body{};       // a JWS, or empty
};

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

using acme::to_base64url;

// Behind a balancer of the CA, several nonces in a row may be refused.
constexpr int kNonceTries = 20;

// A JWS in the flattened serialization (RFC 7515, section 7.2.2).
struct Jws {
    Jws(const json::Object& fields, std::string_view content)
        : header(to_base64url(fields.text())), payload(to_base64url(content)) {}

    std::string signed_text() const { return header + "." + payload; }
    json::Object with(std::string_view signature) const {
        return json::Object()
            .add("protected", header)
            .add("payload", payload)
            .add("signature", to_base64url(signature));
    }

    std::string header, payload;
};

json::Object contact_of(const certificate::Account& account) {
    if (account.email.empty()) return {};
    return json::Object().add("contact", json::Array().add("mailto:" + account.email));
}

// `task_waits` outlives the task. Errors: those of the URL, the network and the response.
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

// Returns the public part of an account's key as a JWK, in the form that RFC 7638 hashes.
Result<std::string> public_key_of(const port::Pki& pki, const std::string& key) {
    const std::string point = TRY(pki.public_point(key));
    return json::Object()
        .add("crv", "P-256")
        .add("kty", "EC")
        .add("x", to_base64url(point.substr(0, point.size() / 2)))
        .add("y", to_base64url(point.substr(point.size() / 2)))
        .text();
}

}  // namespace

Result<std::string> thumbprint_of(const port::Pki& pki, const std::string& key) {
    const std::string public_key = TRY(public_key_of(pki, key));
    return to_base64url(pki.sha256(public_key));
}

port::Task<Result<acme::Response>> AcmeClient::send(std::string_view method, std::string url,
                                                    std::string body) {
    problem_.clear();
    pause_ = {};
    HttpsRequest request{method, std::move(url), account_.authorities, std::move(body)};
    acme::Response response = CO_TRY(co_await send_https(task_waits_, std::move(request)));
    if (acme::is_base64url(response.nonce)) nonce_ = response.nonce;
    pause_ = response.pause(task_waits_.shard.clock().wall());
    if (response.is_success()) co_return response;
    const acme::Problem problem = acme::read_problem(response.body);
    problem_ = problem.type;
    const bool may_pass = response.status / 100 != 4 || response.status == 408 ||
                          response.status == 429 || problem_ == "badNonce" ||
                          problem_ == "rateLimited" || problem_ == "orderNotReady";
    co_return fail(may_pass ? Errc::Unavailable : Errc::InvalidArgument,
                   "the CA has answered with status " + std::to_string(response.status) + ": " +
                       problem.describe());
}

Result<std::string> AcmeClient::signed_request(const std::string& url, std::string_view payload) {
    json::Object header;
    header.add("alg", "ES256").add("nonce", std::exchange(nonce_, {})).add("url", url);
    if (account_url_.empty())
        header.add("jwk", json::Raw{public_key_});
    else
        header.add("kid", account_url_);
    const Jws jws(header, payload);
    const std::string signature = TRY(vault_.pki.sign(key_, jws.signed_text()));
    return jws.with(signature).text();
}

port::Task<Result<acme::Response>> AcmeClient::post(std::string url, std::string payload) {
    for (int tries = 1;; ++tries) {
        if (nonce_.empty()) {
            const auto fresh = co_await send("HEAD", directory_.new_nonce, "");
            if (!fresh) co_return fail(Errc::Unavailable, fresh.error().context);
            if (nonce_.empty()) co_return fail(Errc::Unavailable, "the CA has sent no nonce");
        }
        std::string body = CO_TRY(signed_request(url, payload));
        auto response = co_await send("POST", url, std::move(body));
        if (problem_ != "badNonce" || tries == kNonceTries) co_return response;
    }
}

Result<std::string> AcmeClient::registration() const {
    json::Object request = contact_of(account_).add("termsOfServiceAgreed", true);
    if (account_.binding_id.empty()) {
        if (!directory_.needs_binding) return std::move(request).text();
        return fail(Errc::InvalidArgument,
                    "the CA requires an external account. Give its key with asterias certificate "
                    "acme set --eab-id");
    }
    const Jws binding(json::Object()
                          .add("alg", "HS256")
                          .add("kid", account_.binding_id)
                          .add("url", directory_.new_account),
                      public_key_);
    const std::string key = TRY(vault_.open(account_.binding_key));
    const std::string code = vault_.pki.hmac_sha256(key, binding.signed_text());
    return request.add("externalAccountBinding", binding.with(code)).text();
}

// The lookup comes first, because some CAs accept the key of an external account only once.
port::Task<Result<>> AcmeClient::log_in() {
    key_ = CO_TRY(vault_.open(account_.key));
    public_key_ = CO_TRY(public_key_of(vault_.pki, key_));
    const acme::Response listed = CO_TRY(co_await send("GET", account_.directory, ""));
    directory_ = acme::read_directory(listed.body);
    if (directory_.new_nonce.empty() || directory_.new_account.empty() ||
        directory_.new_order.empty())
        co_return fail(Errc::InvalidArgument, account_.directory + " is no ACME directory");
    std::string lookup = json::Object().add("onlyReturnExisting", true).text();
    auto found = co_await post(directory_.new_account, std::move(lookup));
    const bool is_new = problem_ == "accountDoesNotExist";
    if (is_new) {
        std::string request = CO_TRY(registration());
        found = co_await post(directory_.new_account, std::move(request));
    }
    if (!found) co_return std::unexpected(found.error());
    if (found->location.empty()) co_return fail(Errc::Corrupt, "the CA has named no account");
    account_url_ = found->location;
    // An outdated contact must not prevent a renewal, so an error is ignored.
    if (!is_new && !account_.email.empty() && !found->body.contains(account_.email)) {
        std::string update = contact_of(account_).text();
        std::ignore = co_await post(account_url_, std::move(update));
    }
    co_return Result<>();
}

}  // namespace asterias::edge_certificate
