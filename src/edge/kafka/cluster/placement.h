// edge/kafka/cluster/placement.h: the brokers that a response names for each partition.
// Threading: one shard.
#pragma once

#include "edge/kafka/cluster/listing.h"

namespace asterias::edge_kafka {

// A leader epoch lets a client notice that a new leader has reused offsets, and keeps it from a
// deposed leader. Here no offset is ever reused, and any node serves any partition. An epoch that
// rose with each election would fall in a restore, and clients would then ignore our metadata.
inline constexpr int32_t kLeaderEpoch = 0;

class Placement {
public:
    struct PartitionPlacement {
        int32_t leader = -1;
        Replicas replicas{};  // the leader is first, since tools take the first as preferred
        std::vector<int32_t> offline{};
    };

    // `serving` are the brokers that may be named as leaders. `parts` must outlive the placement.
    Placement(KafkaParts& parts, std::vector<Broker> serving)
        : brokers(std::move(serving)), parts_(parts), unreachable_(parts.brokers.unreachable()) {}
    // Waits briefly for the nodes if their last survey is old, or lacks a group of these topics.
    // `parts` must outlive the task.
    static port::Task<Placement> of(KafkaParts& parts, std::vector<edge::TopicPtr> topics);

    const PartitionPlacement& of(const topic::Topic& topic, int32_t index);
    // This node names itself as the controller, because any node can serve those requests.
    int32_t controller() const;

    std::vector<Broker> brokers;

private:
    KafkaParts& parts_;
    std::vector<int32_t> unreachable_;
    std::map<kv::Facet, PartitionPlacement> places_;
};

}  // namespace asterias::edge_kafka
