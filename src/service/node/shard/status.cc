#include "service/node/shard/status.h"

#include <set>

namespace asterias::node {

const replica::Status* status_of(const std::vector<ShardStatus>& shards, GroupId group) {
    for (const ShardStatus& shard : shards)
        for (const replica::Status& status : shard.groups)
            if (status.group == group) return &status;
    return nullptr;
}

Contact contact_with(const std::vector<ShardStatus>& shards, NodeId node) {
    Contact best;
    NodeId through;
    for (const auto& shard : shards) {
        const auto it = shard.contacts.find(node);
        if (it == shard.contacts.end()) continue;
        const Contact& c = it->second;
        if (c.through) through = c.through;
        if (best.since == WallTime{} || (c.connected && !best.connected)) best = c;
    }
    best.through = through;
    return best;
}

std::vector<NodeId> connected_nodes(const std::vector<ShardStatus>& shards, NodeId self) {
    std::set<NodeId> nodes = {self};
    for (const auto& shard : shards)
        for (const auto& [node, contact] : shard.contacts)
            if (contact.connected) nodes.insert(node);
    return {nodes.begin(), nodes.end()};
}

}  // namespace asterias::node
