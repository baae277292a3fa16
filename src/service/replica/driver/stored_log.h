// service/replica/driver/stored_log.h: the log of a replica in the journal: what is on its way to
// the disk, and how long entries are kept. A slow peer gets Parts::log_retained_bytes_max of them.
// Only the newest ones stay in memory, and the others are read from the journal when it needs them.
#pragma once

#include <deque>
#include <optional>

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
    bool is_writing() const { return !persisting_.empty(); }
    // The entries behind `kept` stay beyond all bounds, until this process ends.
    void compact(std::optional<LogIndex> kept, bool disk_full);
    void unload();
    // Answers the core with EntriesRead, in a later turn.
    void read(const raft::EntriesWanted& wanted);
    // The replica takes no part any more.
    void halt();

    // The two records around the install of a snapshot.
    port::Task<> begin_durably(raft::SnapshotMeta meta);
    void installed(const raft::SnapshotMeta& meta);

    const LogSizes& sizes() const { return log_sizes_; }
    LogIndex dropped() const { return dropped_; }

private:
    LogIndex compactable();
    bool is_worth_a_step(LogIndex through, bool disk_full) const;
    port::Task<> read_entries(raft::EntriesWanted wanted);
    void drop_tail(LogIndex through);

    Group& group_;
    Applier& applier_;
    std::deque<std::pair<journal::BatchId, raft::PersistId>> persisting_;
    journal::BatchId persisted_;
    port::Signal persisted_changed_;
    // The log begins behind `compacted_`, and after a restart behind `purged_`, which is no lower.
    LogIndex compacted_, purged_;
    LogIndex unreadable_;  // the journal is damaged at this entry
    LogIndex dropped_;     // a witness has the log from here on; a data replica may lack more
    LogSizes log_sizes_;
    Instant next_flush_request_;
    Counter& entries_read_ = group_.parts.registry.counter(
        "asterias_journal_entries_read_total",
        "Log entries read from the journal for lagging replicas on other nodes.");
};

}  // namespace asterias::replica
