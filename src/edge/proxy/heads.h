// edge/proxy/heads.h: writes the heads that the proxy sends. It never passes on how a message was
// framed, but writes that anew, so both sides see the same end (RFC 9112, section 6.3).
// Threading: pure functions.
#pragma once

#include "edge/proxy/refusal.h"
#include "facet/route/rules.h"
#include "proto/http/server.h"

namespace asterias::edge_proxy {

using http::put_header;

// What the proxy tells a service about a request. The client's own claims are dropped.
struct Forwarding {
    std::string_view address, user;
    std::string_view host{};    // as the client has named it
    std::string_view prefix{};  // that was taken off the path
    bool is_proxied = false, is_encrypted = false;
    bool hides_password = false;
    bool is_unconditional = false;  // the response has to be whole, for the cache
    bool upgrades = false;          // to WebSocket
};

// Removes the headers that Connection names, so that the interceptors see what the service will.
void drop_own_headers(http::Message& request);
// Writes all but Asterias-Timeout and the empty line. Returns whether the head has a Host.
bool write_request(std::string& out, const http::Message& request, std::string_view target,
                   const Forwarding& forwarding, const route::HeaderRules& rules);

// Whether a header of a response goes on to the client.
bool is_passed_on(const http::Message& response, const http::Field& field);
// Writes the status line and the headers that go on. The caller adds the framing.
void write_response(std::string& out, const http::Message& response,
                    const route::HeaderRules& rules);

// RFC 9457.
std::string body_of(const Refusal& refusal);
// As write_response().
void write_refusal(std::string& out, const Refusal& refusal);

// A request that has passed the proxy so often is in a loop.
bool is_looping(const http::Message& request);
// Whether a second delivery does no harm (RFC 9110, section 9.2.2).
bool is_idempotent(const http::Message& request);

}  // namespace asterias::edge_proxy
