#include "facet/topic/chores.h"

#include "facet/topic/compaction.h"
#include "facet/topic/producers.h"

namespace asterias::topic {
namespace {

constexpr size_t kBatchesOfStep = 8192;
// Retention waits so long for more to delete, so that one write can remove many batches.
constexpr int64_t kRetentionPauseMs = 1000;
// From here on batches are removed as a range. Many ranges slow the engine's reads, but only a
// range gives the space back without a compaction.
constexpr uint64_t kRangeBytesLeast = 256 * 1024;
constexpr size_t kRangeBatchesLeast = 512;

bool limits_age(const Policy& policy) { return policy.deletes && policy.retention_ms >= 0; }

bool has_enough(const Policy& policy, uint64_t bytes) {
    return policy.deletes && policy.retention_bytes >= 0 &&
           bytes >= static_cast<uint64_t>(policy.retention_bytes);
}

// Requires: these are the first entries of the partition.
void delete_first(Log& log, const std::vector<Entry>& entries, uint64_t bytes) {
    Store& store = log.store();
    Head& head = log.head;
    const int64_t to = entries.back().last + 1;
    const bool by_range = bytes >= kRangeBytesLeast || entries.size() >= kRangeBatchesLeast;
    // A range begins at 0, so that it also covers the files which earlier ones covered in part.
    if (by_range) store.remove_range(log.batch_key(0), log.batch_key(to));
    if (entries.size() >= kRangeBatchesLeast)
        store.remove_range(log.key(Part::Entry, head.stored_from), log.key(Part::Entry, to));
    for (const Entry& entry : entries) {
        if (!by_range) store.remove(log.batch_key(entry.last));
        if (entries.size() < kRangeBatchesLeast) store.remove(log.key(Part::Entry, entry.last));
        if (entry.is_marker && log.is_aborted(entry))
            store.remove(log.key(Part::Aborted, *entry.transaction));
        if (head.compaction && entry.base() < head.compaction->read_to)
            head.compaction->deleted += entry.count;
    }
    for (const kv::Pair& block : log.range(Part::Block, head.stored_from, to, kBatchesOfStep))
        store.remove(block.key.view());
    head.bytes -= bytes;
    head.stored_from = to;
    head.start = std::max(head.start, to);
}

// Returns when the next step is due. An append or a marker may bring that forward.
int64_t retain(Log& log) {
    const Policy& policy = log.policy();
    const Head& head = log.head;
    const int64_t now_ms = log.store().now_ms();
    std::vector<Entry> old;
    uint64_t bytes = 0;
    int64_t due_ms = kNeverMs;
    log.for_each_entry(head.stored_from, head.stable(), [&](const Entry& entry) {
        const int64_t ends_ms =
            limits_age(policy) ? entry.appended_ms + policy.retention_ms : kNeverMs;
        if (entry.last >= head.start && ends_ms > now_ms &&
            !has_enough(policy, head.bytes - bytes - entry.bytes)) {
            due_ms = std::max(ends_ms, now_ms + kRetentionPauseMs);
            return false;
        }
        old.push_back(entry);
        bytes += entry.bytes;
        if (old.size() == kBatchesOfStep) due_ms = now_ms;
        return old.size() < kBatchesOfStep;
    });
    if (!old.empty()) delete_first(log, old, bytes);
    return due_ms;
}

}  // namespace

void plan_chores(Log& log) {
    const Policy& policy = log.policy();
    const int64_t now_ms = log.store().now_ms();
    if (limits_age(policy)) log.wake_at(now_ms + std::max(policy.retention_ms, kRetentionPauseMs));
    if (has_enough(policy, log.head.bytes)) log.wake_at(now_ms + kRetentionPauseMs);
    if (policy.compacts)
        log.wake_at(now_ms + std::max(compaction_lag_ms(policy), kRetentionPauseMs));
}

// The chores may have stopped at the transaction, whose records are older than the marker.
void plan_chores_behind_marker(Log& log) {
    plan_chores(log);
    if (log.head.is_held_up) log.wake_at(log.store().now_ms() + kRetentionPauseMs);
}

void run_chores(Log& log) {
    log.head.armed_ms = 0;
    log.head.is_held_up = log.head.open > 0;
    log.wake_at(retain(log));
    log.wake_at(compact(log));
    log.wake_at(forget_producers(log));
    log.wake_at(report_silences(log));
}

Refusal trim(Log& log, int64_t offset) {
    if (!log.policy().deletes) return Refusal::Policy;
    if (offset < -1 || offset > log.head.end) return Refusal::OffsetOutOfRange;
    const int64_t start = offset == -1 ? log.head.end : offset;
    if (start <= log.head.start) return Refusal::None;
    log.head.start = start;
    log.wake_at(log.store().now_ms());
    return Refusal::None;
}

}  // namespace asterias::topic
