// edge/shared/cluster/cluster_command.h: CLUSTER, ASKING, READONLY and READWRITE.
// Reference: the specification of Redis Cluster, and the replies of Redis 7.0.
#pragma once

#include "edge/shared/context.h"

namespace asterias::edge {

// Forty hexadecimal digits, of which the last are the number of the node.
std::string redis_id_of(const About& about, NodeId node);

kv::Reply cluster_command(Client& client, const resp::CommandSpec& spec,
                          const resp::Request& request);

}  // namespace asterias::edge
