// edge/shared/commands/client_search.h: CLIENT LIST, KILL and UNBLOCK, and MEMORY STATS and DOCTOR,
// which concern the clients of all shards of the node. Such a command visits one gateway after the
// other, and takes along what it has found.
#pragma once

#include "edge/shared/context.h"
#include "edge/shared/request.h"

namespace asterias::edge {

// Whether the command is one of these, on a node with several shards.
bool visits_shards(const Context& gateway, const resp::CommandSpec& spec);
// Requires: not visits_shards().
kv::Reply search_clients_here(Client& client, const resp::CommandSpec& spec,
                              const resp::Request& request);
// Starts the present command of the client.
void search_clients(Client& client, const resp::CommandSpec& spec, const resp::Request& request);
// For a part of an EXEC. Returns true if it has its answer, or is no such command; else
// Client::on_answer() receives the answer.
bool ask_shards(Client& client, Queued& part);

}  // namespace asterias::edge
