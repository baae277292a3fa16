// edge/proxy/ingress/listeners.h: the ports at which the proxy takes HTTP, and the redirect from
// HTTP to HTTPS.
#pragma once

#include <string>
#include <vector>

#include "port/net.h"
#include "proto/http/server.h"
#include "proto/http/url.h"

namespace asterias::edge_proxy {

// The ports at which the proxy takes HTTP, from the settings proxy-port and proxy-listeners.
// Threading: values and pure functions.

inline constexpr std::string_view kDefaultListener = "default";  // the name of proxy-port
// A certificate authority fetches these paths without TLS, so no listener redirects them.
inline constexpr std::string_view kChallengePath = "/.well-known/acme-challenge/";

struct Listener {
    enum class Tls : uint8_t {
        Never,
        Always,
        IfAsked,  // proxy-port takes plaintext, and TLS as the node's other ports do
    };

    std::string name;
    port::Address address{};  // an empty host stands for the node's own
    Tls tls = Tls::Never;
    bool redirects = false;
    uint16_t redirect_port = 0;  // 0 for that of the first listener with TLS, or else 443
    size_t index = 0;            // the position among the listeners of the node
};

// Parses "web=80 redirect, secure=443 tls, inner=10.0.0.7:9000". Errors: InvalidArgument.
Result<std::vector<Listener>> parse_listeners(std::string_view text);

struct Options;
// Returns proxy-port, if it is set, and the other listeners, with the addresses to listen on and
// the ports to redirect to. Errors: InvalidArgument.
Result<std::vector<Listener>> listeners_of(const Options& options);

// Sends a client from HTTP to HTTPS. Threading: pure functions.

// Appends the head of the response without framing, and returns its status. Clients repeat other
// methods as GET after status 301, so those get 308 (RFC 9110, section 15.4).
inline int write_redirect(std::string& head, std::string_view method, std::string_view host,
                          uint16_t port, std::string_view target) {
    const int status = method == "GET" || method == "HEAD" ? 301 : 308;
    std::string location = std::string("https://").append(host);
    if (port != 443) location.append(":").append(std::to_string(port));
    if (!target.starts_with('/')) location += '/';
    http::put_status(head, status, status == 301 ? "Moved Permanently" : "Permanent Redirect");
    http::put_header(head, "Location", location.append(http::as_url(target)));
    return status;
}

}  // namespace asterias::edge_proxy
