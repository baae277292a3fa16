// service/cluster/keyspaces/orders.h: gives the orders of one generation of the catalogue to groups
// (core/catalogue/boundary.h). Threading: shard 0.
#pragma once

#include "core/catalogue/boundary.h"
#include "core/catalogue/partitions.h"
#include "service/cluster/access.h"

namespace asterias::node {

struct Orders {
    using Sides = std::vector<catalogue::Move::Side>;
    struct Done {
        kv::Reply reply;
        LogIndex index;  // of its entry, or of a later one
    };
    // In the order of the groups. nullopt: some order was not done, or nobody knows.
    using All = std::optional<std::vector<Done>>;

    // This object outlives the tasks.
    port::Task<All> give(std::vector<std::pair<GroupId, catalogue::Order>> orders) const;
    port::Task<All> give(GroupId group, catalogue::Order order) const;
    port::Task<All> give(Sides groups, catalogue::Order::What what, std::string name) const;

    ClusterAccess& access;
    uint64_t generation = 0;
};

}  // namespace asterias::node
