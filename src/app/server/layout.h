// app/server/layout.h: the nodes, the groups, and the slots of `default` with their leaders.
#pragma once

#include "edge/shared/cluster/layout.h"
#include "service/node/shard/node_shard.h"

namespace asterias::app {

// On the shard of `member`.
edge::Layout layout_of(node::NodeShard& member);
// These two are those of edge::About.
std::vector<GroupId> groups_in_use(node::NodeShard& member);
void ask_copies(node::NodeShard& member, GroupId group, Duration within, execute::Completion done);

}  // namespace asterias::app
