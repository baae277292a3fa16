// edge/shared/cluster/wait_command.h: WAIT and WAITAOF.
// 1. The count is a lower bound: every write that this connection saw acknowledged is on so many
//    disks, besides the one that stands for the master.
// 2. A count that the mode of the keyspace promises needs no message while its report is fresh.
// Threading: one shard.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

void wait_for_copies(Client& client, const resp::CommandSpec& spec, const resp::Request& request);
// Inside a transaction, the commands do not wait, and answer with what the gateway knows.
kv::Reply count_copies(Client& client, const resp::CommandSpec& spec, const resp::Request& request);

}  // namespace asterias::edge
