// edge/http/gate.h: decides from the head of a request whether it reaches its route.
//
// A browser lets any page send requests to 127.0.0.1, so an address alone protects nothing.
// 1. A page of another origin names itself in `Origin` or `Sec-Fetch-Site`, and is refused.
// 2. A page whose own name was made to mean this address (DNS rebinding) has that name in `Host`.
//    So Host must be a numeric address, localhost, or one of Options::names.
// 3. An Order takes any Host. Its POST needs the header `Asterias-Command`, which a page cannot
//    send to another origin, and must not have `Origin`, which a page cannot leave out.
// 4. A proxy may change Host, so that it differs from Origin. A page then shows that it is of the
//    same origin by the header `Asterias-Page`, and rule 2 applies to the name in Origin.
// Threading: one shard.
#pragma once

#include "edge/http/options.h"
#include "edge/http/route.h"
#include "edge/shared/users/logins.h"

namespace asterias::edge_http {

// Returns the right that the user lacks for a route of operators, or an empty text.
std::string_view missing_right(const edge::User& user, Rule rule, bool changes);

class Gate {
public:
    Gate(port::Shard& shard, const Options& options, const Log& log)
        : shard_(shard),
          options_(options),
          logins_(shard, options.guard, options.door),
          wrong_passwords_(log) {}

    // These return the refusal, if there is one. The first checks all but the user.
    std::optional<Response> check(const Request& request, Rule rule) const;
    // Sets Request::user. The request outlives the task.
    port::Task<std::optional<Response>> authenticate(Request& request, Rule rule);
    bool needs_user(const Request& request, Rule rule) const;
    // The user of a request that needs none. Only the ACLs of `default` restrict that user.
    edge::User guest() const;
    // Counts a request against the connections of its user.
    std::optional<Response> seat(const Request& request, edge::Seat& seat) const;
    // Gives the user of a request its present rights. Returns false if the request has to end.
    bool review(Request& request, Rule rule) const;
    // Tells the audit log of an operator's change.
    void record(const Request& request, Rule rule, int status) const;

private:
    port::Task<Result<edge::User>> user_of_bearer(std::string token);
    std::optional<Response> authorize(const Request& request, Rule rule) const;
    bool is_closed() const;
    bool is_protected(const Request& request, Rule rule) const;
    bool is_own(std::string_view host) const;
    std::optional<Response> check_origin(const Request& request, std::string_view host) const;

    port::Shard& shard_;
    const Options& options_;
    const edge::Logins logins_;
    edge::WrongPasswordLog wrong_passwords_;
};

}  // namespace asterias::edge_http
