// edge/names/feature.h: the commands on services at the gateway. Changes go to the leader. The
// node answers searches and watches from its own copy of the names. That copy first catches up with
// the leader, unless the command has STALE or continues a watch.
// Threading: one shard.
#pragma once

#include "edge/shared/context.h"
#include "edge/shared/users/logins.h"
#include "service/names/view.h"

namespace asterias::edge {

// Which addresses a user may register, and have checked. Each function returns an error reply, or
// nothing. Threading: one shard.
struct Applicant {
    const names::View& view;
    Logins logins;
    const User& user;
    const port::PeerIdentity& peer;
};

// Refuses an address at which a call would reach a service that the user may not call.
std::optional<std::string> admit_place(const Applicant& applicant, const names::Ip& address,
                                       uint16_t port);
// Refuses a numeric target that health checks may not contact. A name is judged by each check.
std::optional<std::string> admit_check(const Applicant& applicant, const names::Instance& one,
                                       const port::Address& target);

// Hooks in the shard's proxy for SERVICE.CALL and PROXY.STATS. Without one, both are refused.
using StartOnProxy = std::function<void(Client&, kv::Command, Show)>;
void set_proxy(Gateway& gateway, StartOnProxy start);

}  // namespace asterias::edge
