// edge/shared/cluster/cluster_command.h: CLUSTER, ASKING, READONLY and READWRITE.
// Reference: the specification of Redis Cluster, and the replies of Redis 7.0.
#pragma once

#include "edge/shared/context.h"

namespace asterias::edge {

kv::Reply cluster_command(Client& client, const resp::CommandSpec& spec,
                          const resp::Request& request);

}  // namespace asterias::edge
