#include "facet/topic/tasks.h"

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

// Kafka looks for expired segments at this interval, so its clients can read an old record back.
constexpr int64_t kShortestStayMs = 300'000;

// Requires: the policy has segments.
int64_t shortest_stay_ms(const Policy& policy) {
    return std::min({kShortestStayMs, policy.segments->ms, policy.retention_ms});
}

// Computes when the batches of a partition expire. The entries must come in ascending order.
class Expiry {
public:
    explicit Expiry(const Log& log) : log_(log) {}

    int64_t of(const Entry& entry) {
        const Policy& policy = log_.policy();
        if (!policy.limits_age()) return kNeverMs;
        if (!policy.segments) return entry.appended_ms + policy.retention_ms;
        if (entry.last > segment_last_) find_segment(entry.last);
        int64_t from_ms = entry.time();
        if (segment_ && entry.last >= segment_->from)
            from_ms = std::max(from_ms, std::min(entry.appended_ms, segment_->latest));
        return std::max(from_ms + policy.retention_ms,
                        entry.appended_ms + shortest_stay_ms(policy));
    }

private:
    void find_segment(int64_t offset) {
        const auto found = log_.range(Part::Segment, offset, log_.head.end, 1);
        segment_last_ = found.empty() ? log_.head.end : last_number_in(found[0].key);
        segment_ = found.empty() ? log_.head.segment : members::decode<Segment>(found[0].value);
    }

    const Log& log_;
    std::optional<Segment> segment_;
    int64_t segment_last_ = -1;
};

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
    const auto segments = log.range(Part::Segment, head.stored_from, to, kRangeBatchesLeast);
    if (segments.size() == kRangeBatchesLeast)
        store.remove_range(log.key(Part::Segment, head.stored_from), log.key(Part::Segment, to));
    else
        for (const kv::Pair& segment : segments)
            store.remove(segment.key.view());
    if (to == head.end) head.segment.reset();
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
    Expiry expiry(log);
    log.for_each_entry(head.stored_from, head.stable(), [&](const Entry& entry) {
        const int64_t ends_ms = expiry.of(entry);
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

void plan_background_tasks(Log& log) {
    const Policy& policy = log.policy();
    const int64_t now_ms = log.store().now_ms();
    if (policy.limits_age()) {
        int64_t stay_ms = policy.retention_ms;
        if (policy.segments && log.head.segment)
            stay_ms = std::clamp(log.head.segment->latest + policy.retention_ms - now_ms,
                                 shortest_stay_ms(policy), policy.retention_ms);
        log.wake_at(now_ms + std::max(stay_ms, kRetentionPauseMs));
    }
    if (has_enough(policy, log.head.bytes)) log.wake_at(now_ms + kRetentionPauseMs);
    if (policy.compacts)
        log.wake_at(now_ms + std::max(compaction_lag_ms(policy), kRetentionPauseMs));
}

// The tasks may have stopped at the transaction, whose records are older than the marker.
void plan_tasks_behind_marker(Log& log) {
    plan_background_tasks(log);
    if (log.head.is_held_up) log.wake_at(log.store().now_ms() + kRetentionPauseMs);
}

void run_background_tasks(Log& log) {
    log.head.armed_ms = 0;
    log.head.is_held_up = log.head.open > 0;
    log.wake_at(retain(log));
    log.wake_at(compact(log));
    log.wake_at(forget_producers(log));
    log.wake_at(report_silences(log));
}

Refusal trim(Log& log, int64_t offset) {
    if (log.policy().compacts && !log.policy().deletes) return Refusal::Policy;
    if (offset < -1 || offset > log.head.end) return Refusal::OffsetOutOfRange;
    const int64_t start = offset == -1 ? log.head.end : offset;
    if (start <= log.head.start) return Refusal::None;
    log.head.start = start;
    log.wake_at(log.store().now_ms());
    return Refusal::None;
}

}  // namespace asterias::topic
