#include "edge/http/gate.h"

#include <algorithm>

#include "port/sync.h"
#include "proto/resp/errors.h"
#include "wire/json/json.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kPageHeader = "asterias-page";

// The name in "Node.example.:8080", or in a pasted URL.
std::string name_of(std::string_view host) {
    if (const size_t scheme = host.find("://"); scheme != host.npos) host.remove_prefix(scheme + 3);
    host = host.substr(0, host.find_first_of(":/"));
    if (host.ends_with('.')) host.remove_suffix(1);
    return http::lower(host);
}

Response unknown_name(std::string_view host) {
    return problem(403, "NOPERM '" + name_of(host) +
                            "' is not a name of this node. Use its numeric address, or add "
                            "the name to the setting http-names");
}

bool is_json(const Request& request) {
    const std::string_view type = request.header("content-type").value_or("");
    return http::lower(http::trimmed(type.substr(0, type.find(';')))) == kJson;
}

// A browser answers the scheme Basic with its own dialog, which would hide the form of a page.
Response unauthorized(const Request& request, std::string_view detail) {
    Response response = problem(401, detail);
    response.headers = std::string("WWW-Authenticate: ") +
                       (request.header(kPageHeader) ? "Asterias-Page" : "Basic") +
                       " realm=\"asterias\", charset=\"UTF-8\"\r\n";
    return response;
}

// "user:password" (RFC 7617).
std::optional<std::string> credentials_of(const Request& request) {
    constexpr std::string_view kScheme = "basic ";
    const std::string_view given = request.header("authorization").value_or("");
    if (http::lower(given.substr(0, kScheme.size())) != kScheme) return std::nullopt;
    auto decoded = json::from_base64(http::trimmed(given.substr(kScheme.size())));
    return decoded && decoded->contains(':') ? decoded : std::nullopt;
}

}  // namespace

bool Gate::is_protected(const Request& request, Rule rule) const {
    if (rule >= Rule::File) return rule != Rule::File;
    if (rule == Rule::Probe) return options_.open == "none";
    return !options_.changes_are_open() && (request.changes() || options_.open != "status");
}

bool Gate::needs_user(const Request& request, Rule rule) const {
    return options_.guard && is_protected(request, rule) && options_.guard->required();
}

// Any numeric address will do: DNS cannot change its meaning, and ports get forwarded.
bool Gate::is_own(std::string_view host) const {
    if (host.starts_with('[') || host.find_first_not_of("0123456789.:") == host.npos) return true;
    const std::string name = name_of(host);
    return name == "localhost" || std::ranges::any_of(http::items_of(options_.names),
                                                      [&](auto n) { return name_of(n) == name; });
}

std::optional<Response> Gate::check_origin(const Request& request, std::string_view host) const {
    const auto origin = request.header("origin");
    const std::string_view site = request.header("sec-fetch-site").value_or("none");
    const auto is = [&](const char* scheme) {
        return http::lower(origin.value_or("")) == scheme + http::lower(host);
    };
    // A proxy may have taken TLS off, but it never adds it.
    bool same = !origin || is("https://") || (!request.encrypted && is("http://"));
    if (!same && request.header(kPageHeader) && origin->contains("://")) {
        const std::string_view seen = origin->substr(origin->find("://") + 3);
        if (!is_own(seen)) return unknown_name(seen);
        same = true;
    }
    if (!same || (site != "none" && site != "same-origin"))
        return problem(403, "NOPERM a web page of another origin may not use this node");
    if (origin && (request.method == "POST" || request.has_body()) && !is_json(request))
        return problem(415, "a request with Origin needs Content-Type: application/json");
    return std::nullopt;
}

std::optional<Response> Gate::check(const Request& request, Rule rule) const {
    const std::string& peer = request.peer.address;
    const Plain plain = options_.plain();
    const bool may_be_plain =
        plain == Plain::All ||
        (plain == Plain::Loopback && (peer.starts_with("127.") || peer.starts_with("[::1]")));
    if (!request.encrypted && !may_be_plain && is_protected(request, rule))
        return problem(403, "NOPERM this request needs TLS: use https:// on this port, or --tls");
    if (rule < Rule::File) {
        if (request.has_body()) return problem(413, "this path takes no body; use the query");
        if (request.changes() && (!request.header("asterias-command") || request.header("origin")))
            return Response{403, kText,
                            Bytes::literal("a POST needs the header Asterias-Command, and none "
                                           "that comes from a web page (Origin) is taken\n")};
        return std::nullopt;
    }
    const std::string_view host = request.header("host").value_or("");
    if (!is_own(host)) return unknown_name(host);
    if (http::lower(request.header("content-encoding").value_or("identity")) != "identity")
        return problem(415, "a body cannot be compressed; send it without Content-Encoding");
    return rule == Rule::File ? std::nullopt : check_origin(request, host);
}

port::Task<std::optional<Response>> Gate::authenticate(Request& request, Rule rule) {
    using Verdict = edge::Guard::Verdict;
    const auto given = credentials_of(request);
    if (!given)
        co_return unauthorized(request,
                               std::string(resp::kAuthenticationRequired) +
                                   " Send a user and password with HTTP Basic (curl -u NAME).");
    const size_t colon = given->find(':');
    const std::string user = colon == 0 ? edge::kDefaultUser : given->substr(0, colon);
    port::OneShot<Verdict> checked(shard_);
    options_.guard->check(shard_, edge::host_of(request.peer), user, given->substr(colon + 1),
                          [&checked](Verdict verdict) { checked.set(verdict); });
    const Verdict verdict = co_await checked;
    if (verdict == Verdict::Busy) co_return problem(503, edge::kBusyPasswords);
    if (verdict == Verdict::Wrong) {
        wrong_passwords_.add(request.peer.address, shard_.clock().now());
        co_await port::sleep(shard_, edge::wait_after_wrong_password(1));
        co_return unauthorized(request, resp::kWrongPassword);
    }
    request.user = {user, options_.guard->reads_only(user)};
    if (request.user.reads_only && request.changes() && rule != Rule::Data)
        co_return problem(403, "NOPERM this user may only read (read-only-users)");
    co_return std::nullopt;
}

}  // namespace asterias::edge_http
