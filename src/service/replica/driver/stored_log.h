// service/replica/driver/stored_log.h: the log of a replica in the journal: what is on its way to
// the disk, and how long entries are kept. A slow peer gets Parts::log_retained_bytes_max of them.
#pragma once

#include <deque>

#include "port/sync.h"
#include "service/replica/apply/applier.h"
#include "service/replica/driver/retention.h"

namespace asterias::replica {

class StoredLog {
public:
    StoredLog(Group& group, Applier& applier)
        : group_(group), applier_(applier), persisted_changed_(group.parts.shard) {}
    void begin(const raft::Recovered& recovered);

    void persist(const raft::Output& output);
    void on_persisted(journal::BatchId through);
    // `sending`: a snapshot is on its way to a peer.
    void compact(bool sending, bool disk_full);

    // The two records around the install of a snapshot.
    port::Task<> begin_durably(raft::SnapshotMeta meta);
    void installed(const raft::SnapshotMeta& meta);

    const LogSizes& sizes() const { return log_sizes_; }
    LogIndex dropped() const { return dropped_; }

private:
    LogIndex compactable(bool sending);
    void drop_tail(LogIndex through);

    Group& group_;
    Applier& applier_;
    std::deque<std::pair<journal::BatchId, raft::PersistId>> persisting_;
    journal::BatchId persisted_;
    port::Signal persisted_changed_;
    LogIndex compacted_;
    LogIndex dropped_;  // a witness has the log from here on; a data replica may lack more
    LogSizes log_sizes_;
    Instant next_flush_request_;
};

}  // namespace asterias::replica
