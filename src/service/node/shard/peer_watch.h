// service/node/shard/peer_watch.h: runs the failure detector of the node (core/liveness). Shard 0
// sends the beats and judges those of others. The verdicts go to the replicas of all shards.
//
// A beat vouches for every quiet replica of its node. So it counts the faults that break this
// promise: a replica that stops, and a shard that hangs. When the count changes, the quiet groups
// of the other nodes ask their members on this one. Threading: its shard.
#pragma once

#include <vector>

#include "core/liveness/detector.h"
#include "service/node/shard/replica_set.h"

namespace asterias::node {

class PeerWatch {
public:
    // The arguments outlive this object.
    PeerWatch(ShardContext& context, const CatalogueFollower& catalogue, ReplicaSet& replicas);

    void follow_catalogue();
    void tick();
    // Call this after tick() on an idle shard. Returns the time until which it needs no tick.
    std::optional<Instant> doze();
    void receive(const rpc::Peer& from, const Bytes& body);
    // A replica of this shard has stopped.
    void note_fault();

private:
    bool is_first() const { return shard_.id() == ShardId(0); }
    PeerWatch& first() const;
    void count_hanging_shards();
    void send_beats();
    void publish();

    ShardContext& context_;
    port::Shard& shard_;
    const CatalogueFollower& catalogue_;
    ReplicaSet& replicas_;
    Instant next_beat_;
    // The rest is used on shard 0 only.
    liveness::Detector detector_;
    std::vector<NodeId> others_;
    std::vector<int64_t> beats_missed_;  // by each shard, since it last reported
    uint64_t faults_ = 0;
    Counter& suspicions_;
    Histogram& timeouts_;
};

}  // namespace asterias::node
