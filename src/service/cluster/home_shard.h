// service/cluster/home_shard.h: runs a task on the shard on which a group lives.
#pragma once

#include <functional>

#include "port/sync.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {

template <typename T>
using ShardWork = std::move_only_function<port::Task<T>(NodeShard&)>;

// Requires: `home` outlives the task, and `answer` lives until it is set.
template <typename T>
port::Task<> answer_from_home(NodeShard& home, ShardWork<T> work, ShardId asker,
                              port::OneShot<T>* answer) {
    T result = co_await work(home);
    home.shard().submit(asker,
                        [answer, r = std::move(result)]() mutable { answer->set(std::move(r)); });
}

// On the shard `asker`, which outlives the task. The task completes there.
template <typename T>
port::Task<T> on_home_shard(NodeShard& asker, GroupId group, ShardWork<T> work) {
    const ShardContext& context = asker.context();
    if (context.is_home_of(group)) co_return co_await work(asker);
    NodeShard& home = context.sibling(context.home_of(group));
    port::OneShot<T> answer(context.shard);
    context.shard.submit(context.home_of(group), [&home, &answer, work = std::move(work),
                                                  id = context.shard.id()]() mutable {
        home.context().scope.spawn("node.on_home_shard",
                                   answer_from_home<T>(home, std::move(work), id, &answer));
    });
    co_return co_await answer;
}

// Calls `visit` for each of these groups that has a replica on this node, on the shard of that
// group. The shards take turns, so `visit` may use what belongs to the caller, who awaits the task.
port::Task<> visit_replicas(NodeShard& asker, std::vector<GroupId> groups,
                            std::function<void(replica::Replica&)> visit);
// Returns the state of each copy of a ring on this node.
port::Task<std::map<GroupId, ap::CopyState>> ring_states(NodeShard& asker);

}  // namespace asterias::node
