// How long the log is: kept for whoever is behind, up to a bound (rule 31), and always for the
// engine until it holds durably what the entries made.
#include "service/replica/driver/stored_log.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::replica {
namespace {
constexpr Duration kFlushInterval = seconds(1);
// A witness can bring others only its log: what it drops before a data replica has it may be gone
// with the one that has (rule 46). It has no state to hold; but a log without end would end the
// node.
constexpr uint64_t kWitnessKeeps = 16;
constexpr uint64_t kStepsWhileFull = 50;  // for one at other times
}  // namespace

void StoredLog::begin(const raft::Recovered& recovered) {
    compacted_ = dropped_ = recovered.log_start;
    log_sizes_.reset(recovered.log_start);
    log_sizes_.append(recovered.entries);
}

void StoredLog::persist(const raft::Output& output) {
    if (output.hard_state)
        group_.parts.journal.set_vote(
            group_.id(), {output.hard_state->term, output.hard_state->vote, group_.config.self});
    if (!output.append.empty()) group_.parts.journal.append(group_.id(), output.append);
    log_sizes_.append(output.append);
    persisting_.emplace_back(group_.parts.journal.current_batch(), output.persist_id);
}

void StoredLog::on_persisted(journal::BatchId through) {
    persisted_ = through;
    persisted_changed_.notify();
    if (group_.stopped()) return;
    raft::PersistId persisted;
    while (!persisting_.empty() && persisting_.front().first <= through) {
        persisted = persisting_.front().second;
        persisting_.pop_front();
    }
    if (!persisted) return;
    group_.core->step({group_.now(), raft::Persisted{persisted}});
    group_.wake();
}

port::Task<> StoredLog::begin_durably(raft::SnapshotMeta meta) {
    group_.parts.journal.begin_install(group_.id(), {meta.index, meta.term});
    const journal::BatchId batch = group_.parts.journal.current_batch();
    while (persisted_ < batch)
        co_await persisted_changed_.wait();
}

void StoredLog::installed(const raft::SnapshotMeta& meta) {
    if (group_.core->holds(meta.index, meta.term)) {  // the log goes on behind it (rule 27)
        group_.parts.journal.installed(group_.id());
    } else {
        group_.parts.journal.reset(group_.id(), {meta.index, meta.term});
        log_sizes_.reset(meta.index);
        compacted_ = meta.index;
    }
}

LogIndex StoredLog::compactable(bool sending) {
    if (MUTANT(replica_purge_early)) return applier_.applied().index;
    const LogIndex wanted = std::min(applier_.durable(), applier_.applied().matched_by_all);
    const bool keeps = applier_.is_witness();
    const uint64_t most = group_.parts.log_retained_bytes_max * (keeps ? kWitnessKeeps : 1);
    // Who gets a snapshot goes on with what comes behind it: to drop that would mean another one.
    if (log_sizes_.bytes() <= (sending ? 2 * most : most)) return wanted;
    const LogIndex bound = log_sizes_.start_for(sending ? most : most / 2);
    if (MUTANT(replica_log_dropped_early)) return std::min(bound, applier_.applied().index);
    const Instant now = group_.now();
    if (applier_.durable() < bound && now >= next_flush_request_) {
        next_flush_request_ = now + kFlushInterval;
        group_.parts.engine.request_flush();
    }
    const LogIndex through = std::max(wanted, std::min(applier_.durable(), bound));
    if (through > wanted && keeps) drop_tail(through);
    return through;
}

// From here on the state may be on one copy only (docs/reference/limits.md): who looks after it has
// to know.
void StoredLog::drop_tail(LogIndex through) {
    if (dropped_ <= applier_.applied().matched_by_all)
        group_.log.warn(
            "group " + to_string(group_.id()) +
            ": this witness deletes log entries that a copy still lacks, because its log has "
            "reached its limit (log-retained-bytes-max)");
    dropped_ = through;
}

void StoredLog::compact(bool sending, bool disk_full) {
    if (applier_.is_installing()) return;
    applier_.note_flushes();
    const LogIndex through = compactable(sending);
    if (through <= compacted_) return;
    // In steps: each costs a journal record. But a few large entries are a long log, too. The steps
    // are smaller while the disk is full.
    const uint64_t part = disk_full ? kStepsWhileFull : 1;
    if (through.value < compacted_.value + group_.parts.compact_entries / part &&
        log_sizes_.bytes() <= group_.parts.log_retained_bytes_max / part)
        return;
    compacted_ = through;
    log_sizes_.compact(through);
    group_.core->step({group_.now(), raft::Compact{through}});
    // The entry at the log's start stays in the journal: its term is asked for at the next start.
    group_.parts.journal.purge(group_.id(), through.prev());
}

}  // namespace asterias::replica
