#include "service/cluster/home_shard.h"

namespace asterias::node {
namespace {

// `home` and `visit` outlive the task.
port::Task<bool> visit_at_home(NodeShard& home, std::vector<GroupId> groups,
                               const std::function<void(replica::Replica&)>& visit) {
    for (const GroupId group : groups)
        if (replica::Replica* held = home.replicas().find(group)) visit(*held);
    co_return true;
}

using RingStates = std::map<GroupId, ap::CopyState>;

// `home` outlives the task.
port::Task<RingStates> ring_states_at(NodeShard& home) { co_return home.rings().states(); }

}  // namespace

port::Task<RingStates> ring_states(NodeShard& asker) {
    std::map<ShardId, GroupId> homes;
    for (const catalogue::Keyspace& k : asker.known_catalogue()->keyspaces)
        for (const catalogue::RingCopy& copy : k.ring.copies)
            if (copy.node == asker.context().identity.node)
                homes[asker.context().home_of(copy.group())] = copy.group();
    RingStates states;
    for (const auto& [shard, group] : homes) {
        if (asker.context().closing) break;
        ShardWork<RingStates> work = ring_states_at;
        states.merge(co_await on_home_shard<RingStates>(asker, group, std::move(work)));
    }
    co_return states;
}

port::Task<> visit_replicas(NodeShard& asker, std::vector<GroupId> groups,
                            std::function<void(replica::Replica&)> visit) {
    std::map<ShardId, std::vector<GroupId>> by_shard;
    for (const GroupId group : groups)
        by_shard[asker.context().home_of(group)].push_back(group);
    for (const auto& [shard, own] : by_shard) {
        if (asker.context().closing) break;
        ShardWork<bool> work = [&groups = own, &visit](NodeShard& home) {
            return visit_at_home(home, groups, visit);
        };
        co_await on_home_shard<bool>(asker, own.front(), std::move(work));
    }
}

}  // namespace asterias::node
