// edge/proxy/heads.h: writes the heads that the proxy sends. The proxy never forwards a message's
// framing but writes its own, so both sides agree on its end (RFC 9112, section 6.3).
// Threading: pure functions.
#pragma once

#include <string>

#include "base/time.h"
#include "facet/route/forwarded.h"
#include "facet/route/rules.h"
#include "proto/http/message.h"
#include "proto/http/server.h"

namespace asterias::edge_proxy {

// Why the proxy answers a request itself.
struct Refusal {
    int status;
    std::string_view cause;  // a literal, for the header Asterias-Error
    // An error reply. It begins with UNKNOWN if the service may have received the request.
    std::string text;
    Duration retry_after{};
    std::string_view headers{};  // a literal with further lines
};

inline Refusal not_sent(int status, std::string_view cause, std::string_view why,
                        Duration retry_after = {}) {
    return {status, cause, std::string("TRYAGAIN nothing was done: ").append(why), retry_after};
}

inline Refusal bad_request(const http::Refusal& wrong) {
    const std::string_view why =
        wrong.code == 431 ? "the head is longer than proxy-head-bytes-max, or has too many headers "
                            "(http-headers-max)"
                          : wrong.why;
    return {wrong.code, "bad-request", std::string("ERR ").append(why)};
}

inline int64_t whole_seconds(Duration time) {
    return (time + seconds(1) - Duration(1)) / seconds(1);
}

inline Refusal rate_limited(Duration retry_after) {
    return {429, "rate-limit",
            "LIMIT nothing was done: the rate limit is reached. Try again in " +
                std::to_string(whole_seconds(retry_after)) + " s",
            retry_after};
}

using http::put_header;

// The facts that the proxy adds to a request. The client's own versions of them are dropped.
struct Forwarding {
    std::string_view address, user;
    std::string_view host{};    // the host that the client requested
    std::string_view prefix{};  // the prefix that was removed from the path
    bool is_proxied = false, is_encrypted = false;
    bool hides_password = false;
    bool upgrades = false;                // the request upgrades to WebSocket
    const route::Relay* relay = nullptr;  // what a trusted balancer has said, with it as last hop
};

// Removes the headers that Connection lists, so that interceptors see the same ones as the service.
void drop_own_headers(http::Message& request);
// Writes the head, except Asterias-Timeout and the empty line. Returns true if it has a Host.
bool write_request(std::string& out, const http::Message& request, std::string_view target,
                   const Forwarding& forwarding, const route::HeaderRules& rules);

// Returns true if this response header is forwarded to the client.
bool is_passed_on(const http::Message& response, const http::Field& field);
// Writes the status line and the forwarded headers. The caller adds the framing.
void write_response(std::string& out, const http::Message& response,
                    const route::HeaderRules& rules);

// Returns the well-formed lines among a response's trailers that are forwarded to the client.
std::string passed_trailers(std::string_view lines, const route::HeaderRules& rules);

// Returns the refusal as a problem details document (RFC 9457).
std::string body_of(const Refusal& refusal);
// Writes the status line and the headers of a refusal. The caller adds the framing.
void write_refusal(std::string& out, const Refusal& refusal);

// Returns true if the request has passed the proxy so often that it must be in a loop.
bool is_looping(const http::Message& request);
// Returns true if the request is safe to send twice (RFC 9110, section 9.2.2).
bool is_idempotent(const http::Message& request);

}  // namespace asterias::edge_proxy
