// facet/route/forwarded.h: what a trusted balancer says about a client, in the PROXY protocol or in
// the headers of an HTTP request.
#pragma once

#include "facet/names/address.h"
#include "proto/http/request.h"

namespace asterias::route {

// The header with which a balancer names the client of a connection.
// Reference: "The PROXY protocol, Versions 1 & 2" (HAProxy Technologies), sections 2.1 and 2.2.
// Threading: pure functions.

enum class ProxyProtocol : uint8_t { Off, V1, V2 };

struct Endpoint {
    names::Ip address;
    uint16_t port = 0;

    bool operator==(const Endpoint&) const = default;
};

struct Endpoints {
    Endpoint source, destination;

    bool operator==(const Endpoints&) const = default;
};

struct ProxyHeader {
    size_t size = 0;  // or 0 if the header is not complete yet
    // Empty if the header names no client with an IP address, as for a balancer's health check.
    std::optional<Endpoints> endpoints{};
};

// Reads the header of either version at the start of `input`. The extensions of version 2 are
// skipped. Errors: InvalidArgument.
Result<ProxyHeader> read_proxy_header(std::string_view input);

// Without endpoints, the header says that the connection is the sender's own. Requires: the version
// is not Off.
std::string proxy_header(ProxyProtocol version, const std::optional<Endpoints>& endpoints);

// What a trusted balancer says about the client of an HTTP request.
// Each proxy appends the address of its peer to a list. Only the entries that trusted proxies have
// appended are true, so the list is read from its end. Reference: RFC 7239.
// Threading: values and pure functions.
class TrustedNetworks {
public:
    // Parses "none", or a comma-separated list of networks and addresses. Errors: InvalidArgument.
    static Result<TrustedNetworks> parse(std::string_view text);

    bool has(const names::Ip& address) const;
    bool has(std::string_view address) const;

private:
    std::vector<names::Network> networks_;
};

// A balancer passes the headers that it does not write on from its client, so only one kind counts.
enum class ForwardedBy : uint8_t { XForwarded, Forwarded };

struct Relay {
    std::optional<Endpoint> client{};    // empty if no valid address is given; the port may be 0
    std::optional<bool> is_encrypted{};  // whether the client has used TLS, if that is given
    std::string hops{};                  // the client and the trusted proxies, for X-Forwarded-For
    std::string elements{};              // the same part of Forwarded, if that header counts
    std::string host{}, prefix{};        // as the client has requested them, if they are given
    http::Pairs others{};                // further X-Forwarded-* headers, such as the port

    // Appends the balancer itself to `hops` and `elements`.
    void add_hop(std::string_view address);
};

// Requires: the request has come from a trusted address.
Relay relay_of(const http::Message& request, ForwardedBy header, const TrustedNetworks& trusted);

}  // namespace asterias::route
