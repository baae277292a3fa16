// edge/queue/host_deletion.h: VHOST.DELETE also removes the permissions that users have in the
// virtual host, so that a later one of that name starts without them. Threading: one shard.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// Answers the command through `client`.
void start_host_deletion(Client& client, kv::Command&& command, Show show);

}  // namespace asterias::edge
