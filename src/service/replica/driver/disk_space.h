// service/replica/driver/disk_space.h: what a replica still takes when a disk is full.
#pragma once

#include "service/replica/apply/applier.h"
#include "service/replica/driver/retention.h"
#include "service/replica/leader/round.h"

namespace asterias::replica {

class DiskSpace {
public:
    DiskSpace(Group& group, const Applier& applier) : group_(group), applier_(applier) {}

    void look_at_space();
    // Here, or on so many replicas that no quorum has space.
    bool full() const;
    // Writes wait before they are refused: followers also stall for a moment while their engines
    // flush, and do not say why.
    bool holds_back() const;
    bool journal_full() const { return journal_full_; }
    bool journal_has(size_t bytes) const;
    // While it is full: before a command is evaluated, and afterwards.
    bool refuses(const Incoming& request, const Round& round) const;
    bool refuses(const Incoming& request, const kv::Evaluation& evaluation,
                 size_t entry_bytes) const;
    bool follower_has_space(const raft::Message& message, const LogSizes& log) const;

private:
    bool is_engine_full() const;

    Group& group_;
    const Applier& applier_;
    Instant quorum_well_at_;
    bool journal_full_ = false;
    bool told_stalled_ = false;  // the core knows that journal or engine takes nothing
};

}  // namespace asterias::replica
