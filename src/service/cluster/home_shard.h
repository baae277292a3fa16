// service/cluster/home_shard.h: runs a task on the home shard of a group, which hosts the group.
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

// Runs `work` on the group's home shard. Call and await it on `asker`, which must outlive the task.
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

template <typename T>
port::Task<T> ready_task(T value) {
    co_return value;
}

// Like on_home_shard(), for work that does not suspend.
template <typename Work, typename T = std::invoke_result_t<Work&, NodeShard&>>
port::Task<T> call_on_home_shard(NodeShard& asker, GroupId group, Work work) {
    return on_home_shard<T>(asker, group, [work = std::move(work)](NodeShard& home) mutable {
        return ready_task<T>(work(home));
    });
}

// Calls `read` on a thread of the engine that holds `group`. If `view` is null, `read` gets a new
// snapshot.
template <typename T>
port::Task<Result<T>> read_view(NodeShard& asker, GroupId group,
                                std::shared_ptr<port::EngineSnapshot> view,
                                std::function<Result<T>(port::EngineSnapshot&)> read) {
    const auto result = std::make_shared<Result<T>>();
    port::Engine::Work work = [result, read = std::move(read)](port::EngineSnapshot& frozen) {
        *result = read(frozen);
    };
    port::Engine* const engine = co_await call_on_home_shard(
        asker, group, [group](NodeShard& home) { return &home.replicas().engine_of(group); });
    if (!view) view = engine->snapshot();
    co_await engine->visit(asker.shard(), std::move(view), std::move(work));
    co_return std::move(*result);
}

// Calls `visit` for each of these groups that has a replica on this node, on the group's shard. The
// calls never overlap, so `visit` may use the data of the caller, which awaits the task.
port::Task<> visit_replicas(NodeShard& asker, std::vector<GroupId> groups,
                            std::function<void(replica::Replica&)> visit);
// Returns the state of each ring replica on this node.
port::Task<std::map<GroupId, ap::CopyState>> ring_states(NodeShard& asker);

}  // namespace asterias::node
