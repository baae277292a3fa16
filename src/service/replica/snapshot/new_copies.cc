#include "service/replica/snapshot/new_copies.h"

#include <algorithm>

#include "service/replica/driver/bulk_window.h"

namespace asterias::replica {
namespace {

// In this time a learner has to make up a quarter of its lag. One that does not advance at all
// stands still.
constexpr Duration kGainTime = seconds(3);
// After so long a round of commands is evaluated, however far the copy is behind.
constexpr Duration kWritersWaitMax = milliseconds(300);
// A flood yields to a copy that has advanced this recently. A snapshot may wait so long for a slot.
constexpr Duration kYieldTime = seconds(15);

}  // namespace

void NewCopies::tick() {
    allowed_total_ = UINT64_MAX;
    if (!group_.leading) return copies_.clear();
    if (copies_.empty() && snapshots_.senders().empty() &&
        group_.core->membership().learners.empty())
        return;
    const Instant now = group_.now();
    const raft::Status status = group_.core->status();
    std::map<ReplicaId, Copy> copies;
    for (const raft::Status::Peer& peer : status.peers) {
        const ReplicaId replica = peer.member.replica;
        const bool is_learner = !status.membership.votes(replica);
        const bool has_snapshot = snapshots_.senders().contains(replica);
        const auto known = copies_.find(replica);
        if (known == copies_.end() && !is_learner && !has_snapshot) continue;
        Copy copy = known != copies_.end() ? known->second
                                           : Copy{.place = {}, .advanced = now, .next_look = now};
        if (!follow(copy, peer)) continue;
        if (is_learner && (has_snapshot || peer.match < status.commit))
            pace(copy, peer);
        else
            copy.allowed_total.reset();
        copies.emplace(replica, copy);
    }
    copies_ = std::move(copies);
    if (holds_writers() && now - writers_served_ < kWritersWaitMax) return;
    writers_served_ = now;
    allowed_total_ = std::max(allowed_total_, log_.total());
}

bool NewCopies::follow(Copy& copy, const raft::Status::Peer& peer) {
    const auto& senders = snapshots_.senders();
    if (const auto sending = senders.find(peer.member.replica); sending != senders.end()) {
        const SnapshotSender& sender = *sending->second;
        copy.place = sender.head().meta.index;
        if (sender.bytes() > copy.staged) advance(copy, sender.bytes() - copy.staged);
        copy.staged = sender.bytes();
        return true;
    }
    if (peer.needs_snapshot) return false;
    // The install of a snapshot takes its time, and the sender has watched over that.
    if (std::exchange(copy.staged, 0)) advance(copy, 0);
    if (peer.match > copy.place) {
        advance(copy, log_.bytes_behind(copy.place) - log_.bytes_behind(peer.match));
        copy.place = peer.match;
    }
    if (!group_.core->membership().votes(peer.member.replica)) return true;
    const uint64_t lag = log_.bytes_behind(copy.place), most = group_.parts.log_retained_bytes_max;
    copy.least_lag = std::min(copy.least_lag, lag);
    return lag > most / 2 && lag <= copy.least_lag + most;
}

void NewCopies::advance(Copy& copy, uint64_t bytes) {
    copy.advanced = group_.now();
    if (copy.allowed_total) *copy.allowed_total += bytes / 2;
}

void NewCopies::pace(Copy& copy, const raft::Status::Peer& peer) {
    const Instant now = group_.now();
    const uint64_t lag = log_.bytes_behind(copy.place);
    const auto sending = snapshots_.senders().find(peer.member.replica);
    const bool has_snapshot = sending != snapshots_.senders().end();
    const bool advances = peer.recently_heard && now - copy.advanced < kGainTime &&
                          !(has_snapshot && sending->second->awaits_peer());
    // A copy with a rate limit is meant to be slow, and a permanent learner always lags a little.
    if (group_.parts.bulk_window && !copy_rate_of(group_.parts.host.copy_rate(), true) &&
        (has_snapshot || group_.core->membership().promote == peer.member.replica) &&
        peer.recently_heard && now - copy.advanced < kYieldTime)
        group_.parts.bulk_window->note_copy(now);
    bool is_slow = lag > kPacedLogs * group_.parts.log_retained_bytes_max;
    if (has_snapshot) {
        // The lag grows during any snapshot, so the learner's gain is measured from its end.
        copy.lag_at_look = UINT64_MAX;
        copy.next_look = now;
    } else if (now >= copy.next_look) {
        is_slow |= lag > std::exchange(copy.lag_at_look, lag) / 4 * 3;
        copy.next_look = now + kGainTime;
    }
    if (is_slow && advances && !copy.allowed_total) {
        group_.log.info("group " + to_string(group_.id()) +
                        ": writes are slowed down until the copy on node " +
                        to_string(peer.member.node) + " has caught up");
        paced_.add();
        copy.allowed_total = log_.total();
    }
    if (!copy.allowed_total) return;
    // What is written while the copy stands still is not held against later writers.
    if (advances)
        allowed_total_ = std::min(allowed_total_, *copy.allowed_total);
    else
        copy.allowed_total = log_.total();
}

std::optional<LogIndex> NewCopies::kept() const {
    std::optional<LogIndex> lowest;
    for (const auto& [replica, copy] : copies_)
        if (snapshots_.senders().contains(replica) ||
            group_.now() - copy.advanced < group_.parts.snapshot_pace.give_up_after)
            lowest = std::min(lowest.value_or(copy.place), copy.place);
    return lowest;
}

}  // namespace asterias::replica
