// service/replica/snapshot/new_copies.h: ensures that a new replica catches up, however large and
// busy the group is. A replica counts as new if it is a learner or is receiving a snapshot.
//
// 1. The log after the new replica's position is kept on disk for as long as the replica advances.
// 2. Writes are throttled if a learner does not gain on the leader, or if its log reaches
//    kPacedLogs times the limit. The log then grows by half of what the learner receives. Commands
//    are still evaluated three times a second.
// 3. A replica that is stalled, or installs its snapshot, throttles nothing. No log is kept for it
//    once its snapshot is abandoned, or after SnapshotPace::give_up_after if it receives none.
// 4. A voter never throttles writes. If its lag grows after a snapshot, it becomes a normal peer.
// 5. While a learner of a bulk group is filled, all bulk groups of the shard halve a flood.
// Threading: one shard.
#pragma once

#include <map>
#include <optional>

#include "service/replica/snapshot/snapshots.h"

namespace asterias::replica {

inline constexpr uint64_t kPacedLogs = 16;

class NewCopies {
public:
    NewCopies(Group& group, const LogSizes& log, const OutgoingSnapshots& snapshots)
        : group_(group), log_(log), snapshots_(snapshots) {}

    void tick();
    // Returns the index after which the log must be kept for new replicas.
    std::optional<LogIndex> kept() const;
    // Whether evaluation must pause for a new replica. Only tick() ends the pause.
    bool holds_writers() const { return log_.total() > allowed_total_; }

private:
    struct Copy {
        LogIndex place;       // the replica has, or is being sent, everything up to this index
        uint64_t staged = 0;  // snapshot bytes received so far
        Instant advanced, next_look;
        uint64_t lag_at_look = UINT64_MAX, least_lag = UINT64_MAX;  // in bytes
        std::optional<uint64_t> allowed_total{};                    // the log's cap while throttled
    };
    // Returns false if the peer is not a new replica.
    bool follow(Copy& copy, const raft::Status::Peer& peer);
    void advance(Copy& copy, uint64_t bytes);
    void pace(Copy& copy, const raft::Status::Peer& peer);

    Group& group_;
    const LogSizes& log_;
    const OutgoingSnapshots& snapshots_;
    std::map<ReplicaId, Copy> copies_;
    uint64_t allowed_total_ = UINT64_MAX;
    Instant writers_served_;
    Counter& paced_ = group_.parts.registry.counter(
        "asterias_balancer_copies_paced_total",
        "New replicas for which a leader on this node slowed down writes, so that the replica "
        "could catch up.");
};

}  // namespace asterias::replica
