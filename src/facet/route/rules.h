// facet/route/rules.h: what an operator tells the proxy. A rule has a kind, a name and a JSON
// document, and is stored as text among the names. docs/guide/proxy.md describes each member.
// Threading: values and pure functions.
#pragma once

#include <expected>

#include "core/balance/balancer.h"
#include "core/balance/breaker.h"
#include "facet/route/limits.def"
#include "wire/json/form.h"

namespace asterias::route {

enum class Kind : uint8_t { Route, Service, Breaker, Drain, Delivery };
inline constexpr std::string_view kKindNames[] = {"route", "service", "breaker", "drain",
                                                  "delivery"};
// In any letter case.
std::optional<Kind> kind_of(std::string_view word);
// "route web", under which the names hold the rule.
std::string key_of(Kind kind, std::string_view name);

// What tells requests apart, for a rate limit or a hash: "address", "header:X-Tenant".
struct Trait {
    enum class Of : uint8_t { All, Address, User, Path, Header, Cookie };
    Of of = Of::Address;
    std::string name{};  // of the cookie, or of the header in lower case
};

// { by = "user", calls = 100, per = "1s", burst = 200 }
struct Limit {
    Trait by{};
    uint32_t calls = 0;
    uint32_t burst = 0;  // `calls`, unless it is given
    Duration per = seconds(1);
};

// { set = { X-Site = "eu" }, add = { ... }, remove = ["Server"] }
struct HeaderRules {
    std::vector<std::pair<std::string, std::string>> added;  // by `set` and `add`
    std::vector<std::string> removed;                        // by `set` and `remove`; lower case
    bool is_empty() const { return added.empty() && removed.empty(); }
};

// The members are named as in the document, where a hyphen stands for the underscore.
struct Route {
    std::string service;
    std::string host{};      // "shop.example", "*.example", or empty for any
    std::string path = "/";  // whole segments; no slash ends it, unless it is the root
    uint16_t port = 0;       // not 0: the route carries TCP, at a port of its own
    bool tls = false;        // clients must use TLS
    bool http2 = false;      // of a TCP route: handshakes of TLS name HTTP/2, as gRPC needs
    bool strip_path = false;
    bool login = false;
    std::vector<Limit> limit{};
    HeaderRules request_headers{}, response_headers{};
    Duration cache{};               // the longest time for which a response is reused
    std::string before{}, after{};  // Lua
};

struct Policy {
    struct Tls {
        std::string name;  // that the certificate has; empty for the address of the instance
        std::string ca;    // PEM; empty for the authorities of the system
    };

    balance::Method balance = balance::Method::Fewest;
    Trait hash_by{};
    Duration connect_timeout = kConnectTimeout;
    Duration timeout = seconds(60);  // for the head of the response
    Duration idle_timeout = kIdleTimeout;
    uint32_t calls_max = 0;  // at a time on each node; 0 for no limit
    uint32_t retries = 2;
    uint32_t retry_percent = 20;  // of the calls of a caller
    uint32_t eject_after = 5;     // failures in a row; 0 for never
    Duration eject_for = seconds(10);
    // One path of a healthy service may fail or be slow. So these three act on the answers of a
    // service only if the document has their members.
    bool routes_retry_503 = false;    // with retries or retry-percent
    bool ejects_for_answers = false;  // with eject-after or eject-for
    balance::BreakerPolicy breaker{.failure_percent = 0};
    std::vector<Limit> limit{};
    std::optional<Tls> tls{};
};

template <typename Rule>
using Read = std::expected<Rule, json::Mistake>;

Read<Route> read_route(const json::Value& document);
Read<Policy> read_policy(const json::Value& document);
// { state = "open" }
Read<balance::Held> read_breaker(const json::Value& document);

// Checks the name and the document of any rule, and compiles its hooks.
std::optional<json::Mistake> check(Kind kind, std::string_view name, const json::Value& document);
// Returns why this is no name of a rule of that kind.
std::optional<std::string> check_name(Kind kind, std::string_view name);

// The proxy writes these headers itself, since they frame a message or belong to one connection.
bool is_framing(std::string_view name);

}  // namespace asterias::route
