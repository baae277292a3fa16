// edge/kafka/cluster/racks.h: the racks of brokers, and the replica that serves a consumer with
// client.rack (KIP-392). Threading: one shard.
#pragma once

#include "edge/kafka/records/slots.h"

namespace asterias::edge_kafka {

// Returns the node's region, or else its zone, or an empty text.
std::string rack_of(const edge::Gateway& gateway, int32_t broker);

// The nodes that a consumer has named as its rack: those of a region, of REGION/ZONE, or of a zone.
class Rack {
public:
    // `exchange` must outlive the object.
    Rack(Exchange& exchange, std::string_view name);

    // Sets Slot::preferred where this node leads, and an in-sync replica is in the rack instead.
    // Returns true if it has set any. `slots` must outlive the task.
    port::Task<bool> redirect(Slots& slots) const;
    // If this node is in the rack and is cut off from the majority, returns a broker of that
    // majority, and otherwise -1.
    int32_t refuge() const;
    // Lets a replica in the rack answer a read of this group, if the leader is not there. The
    // answer has all records of which this node has been notified.
    execute::Demand demand_for(kv::Facet group) const;

private:
    Exchange& exchange_;
    std::set<NodeId> nodes_;
};

}  // namespace asterias::edge_kafka
