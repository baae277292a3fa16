#include "service/cluster/home_shard.h"

namespace asterias::node {

port::Task<std::map<GroupId, ap::CopyState>> ring_states(NodeShard& asker) {
    std::map<ShardId, GroupId> homes;
    for (const catalogue::Keyspace& k : asker.known_catalogue()->keyspaces)
        for (const catalogue::RingCopy& copy : k.ring.copies)
            if (copy.node == asker.context().identity.node)
                homes[asker.context().home_of(copy.group())] = copy.group();
    std::map<GroupId, ap::CopyState> states;
    for (const auto& [shard, group] : homes) {
        if (asker.context().closing) break;
        states.merge(co_await call_on_home_shard(
            asker, group, [](NodeShard& home) { return home.rings().states(); }));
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
        co_await call_on_home_shard(asker, own.front(), [&groups = own, &visit](NodeShard& home) {
            for (const GroupId group : groups)
                if (replica::Replica* held = home.replicas().find(group)) visit(*held);
            return true;
        });
    }
}

}  // namespace asterias::node
