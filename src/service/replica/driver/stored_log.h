// service/replica/driver/stored_log.h: writes a replica's log to the journal, and compacts it. Up
// to Parts::log_retained_bytes_max of entries are kept for slow peers, or what Parts::log_budget
// allows. Only the newest entries stay in memory. Older entries are read from the journal when a
// peer needs them.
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
    void begin(const raft::Recovered& recovered, const journal::RecoveredGroup& stored);

    void persist(const raft::Output& output);
    void on_persisted(journal::BatchId through);
    // Tells the core what is durable, unless the replica should let its leader wait.
    void acknowledge();
    bool is_writing() const { return !persisting_.empty(); }
    // Entries after `kept` are retained regardless of the size limits, but not across a restart.
    void compact(std::optional<LogIndex> kept, bool disk_full);
    void unload();
    // Reads entries from the journal, and passes them to Raft as EntriesRead in a later turn.
    void read(const raft::EntriesWanted& wanted);
    // Call this when the replica stops taking part in its group.
    void halt();

    // These two functions write the journal records before and after a snapshot is installed.
    port::Task<> begin_durably(raft::SnapshotMeta meta);
    void installed(const raft::SnapshotMeta& meta);

    const LogSizes& sizes() const { return log_sizes_; }
    LogIndex dropped() const { return dropped_; }

private:
    // This log's part of a sum over the node.
    class Part {
    public:
        Part(const Group& group, const char* name, const char* help)
            : sum_(group.parts.registry.gauge(name, help)) {}
        Part(const Part&) = delete;
        ~Part() { set(0); }

        void set(uint64_t own) {
            if (own != own_) sum_.add(static_cast<int64_t>(own - own_));
            own_ = own;
        }
        uint64_t own() const { return own_; }
        uint64_t of_node() const { return static_cast<uint64_t>(sum_.value()); }

    private:
        Gauge& sum_;
        uint64_t own_ = 0;
    };

    void count();
    void request_flush();
    uint64_t retained_bytes_max(bool disk_full);
    port::Task<> weigh();
    bool is_ahead_of_engine() const;
    LogIndex compactable(bool disk_full);
    bool is_worth_a_step(LogIndex through, bool disk_full) const;
    port::Task<> read_entries(raft::EntriesWanted wanted);
    void drop_tail(LogIndex through);

    Group& group_;
    Applier& applier_;
    struct Persisting {
        journal::BatchId batch;
        raft::PersistId id;
        uint64_t bytes;
    };
    std::deque<Persisting> persisting_;
    journal::BatchId persisted_;
    port::Signal persisted_changed_;
    // The log starts after `compacted_`. After a restart it starts after `purged_`, never earlier.
    LogIndex compacted_, purged_;
    LogIndex unreadable_;  // the journal is damaged at this entry
    LogIndex dropped_;     // a witness dropped entries up to here that a replica may still lack
    LogSizes log_sizes_;
    Instant next_flush_request_, acknowledged_at_;
    // The length up to which the log is cheaper than a snapshot, and fits on the disk.
    std::optional<uint64_t> worth_bytes_;
    uint64_t next_weighing_ = 0;  // as LogSizes::total()
    bool is_weighing_ = false;
    Part on_disk_{group_, "asterias_log_bytes", "Size of the logs of all groups on this node."};
    Part entries_{group_, "asterias_log_entries",
                  "Entries in the logs of all groups on this node."};
    Part is_long_{group_, "asterias_log_long_groups",
                  "Groups whose log on this node exceeds 1 MiB."};
    Part in_memory_{group_, "asterias_log_memory_bytes",
                    "Size of the log entries that are in memory."};
    Part unflushed_{group_, "asterias_log_unflushed_bytes",
                    "Size of the log entries that a start after a crash would apply again."};
    Counter& entries_read_ = group_.parts.registry.counter(
        "asterias_journal_entries_read_total",
        "Log entries read from the journal for lagging replicas on other nodes.");
};

}  // namespace asterias::replica
