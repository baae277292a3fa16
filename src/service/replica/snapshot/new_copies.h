// service/replica/snapshot/new_copies.h: sees to it that the making of a copy ends, however large
// and busy the group is. A copy is being made on a learner, and on a peer that gets a snapshot.
//
// 1. The log behind the copy's place is kept on disk for as long as the copy advances.
// 2. A learner that does not gain on the leader, or for which the log has grown to kPacedLogs times
//    its bound, paces the writers: the log grows by half of what the copy takes in. Commands
//    are still evaluated three times a second.
// 3. A copy that stands still paces nothing. After SnapshotPace::give_up_after it keeps nothing.
// 4. A voter paces nothing. If it falls further behind after its snapshot, it is a peer like
//    others.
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
    // The entries behind this one are needed.
    std::optional<LogIndex> kept() const;
    // No command is to be evaluated now. Only a tick ends that.
    bool holds_writers() const { return log_.total() > allowed_total_; }

private:
    struct Copy {
        LogIndex place;       // it has, or is being sent, all up to here
        uint64_t staged = 0;  // bytes of its snapshot
        Instant advanced, next_look;
        uint64_t lag_at_look = UINT64_MAX, least_lag = UINT64_MAX;  // in bytes
        std::optional<uint64_t> allowed_total{};                    // of the log, if it paces
    };
    // False: no copy is being made there.
    bool follow(Copy& copy, const raft::Status::Peer& peer);
    void advance(Copy& copy, uint64_t bytes);
    void pace(Copy& copy, const raft::Status::Peer& peer, bool has_snapshot);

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
