// edge/shared/commands/services.h: the commands on services at the gateway. Changes go to the
// leader. Searches and watches are answered from the copy of this node, which first catches up with
// the leader unless the command has STALE or continues a watch.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// Requires: the command is of kv::Facet::Names.
void start_on_names(Client& client, kv::Command command, Show show);

}  // namespace asterias::edge
