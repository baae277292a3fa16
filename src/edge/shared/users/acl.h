// edge/shared/users/acl.h: the subcommands of ACL, with the replies of Redis 7.0 (acl.c).
// Threading: one shard.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// Starts a subcommand for which awaits_users() holds.
void run_acl_change(Client& client, const resp::CommandSpec& spec, const resp::Request& request);
// The reply to any other one.
kv::Reply acl_command(Client& client, const resp::CommandSpec& spec, const resp::Request& request);

// Whether this CONFIG SET changes only the notifications of an application, which needs no right.
bool sets_own_events(const User& user, const resp::Request& request);
void set_own_events(Client& client, const resp::Request& request);

}  // namespace asterias::edge
