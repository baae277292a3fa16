// tool/follow/cluster_follower.h: follows a Redis Cluster, with a Follower for each shard.
//
// 1. Each shard has its own marks, and writes and deletes only the keys of its slots.
// 2. The marks of the shards count only while the main mark names the present division of the
//    slots. Otherwise all keys are copied again.
// 3. Such a copy deletes nothing before the snapshots of all shards have been checked.
// Errors: those of Follower and Shards. Threading: one thread for each shard, until it returns.
#pragma once

#include "tool/follow/follower.h"

namespace asterias::app::follow {

Result<Follower::Ending> follow_cluster(Shards& shards, Link& link, const TransferOptions& options,
                                        const Caller& caller);

}  // namespace asterias::app::follow
