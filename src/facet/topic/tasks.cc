#include "facet/topic/tasks.h"

#include "base/check.h"
#include "base/checksum/crc32c.h"
#include "base/hash.h"
#include "core/collection/unreadable.h"
#include "facet/topic/log.h"
#include "facet/topic/producers.h"

namespace asterias::topic {
namespace {

// Removes the records of a partition whose keys have later records.
// 1. Compaction reads each stable record once. It keeps the last offset of every key in the store,
//    and marks the record that a later one replaces. So its cost follows what is appended.
// 2. A sweep rewrites the batches with marked records, in the order of their offsets. Nothing is
//    marked during a sweep, so a tombstone never goes before the value that it deletes.
// 3. A tombstone stays for Policy::tombstone_ms after the last earlier record of its key has gone.
// 4. Aborted records replace nothing. They and the markers go when they are read.
// 5. The last batch before the stable offset always stays, so that a consumer can reach that offset
//    and the end.
// 6. A batch is opened once to be read and once in a sweep, however many steps its records take.

// Consumers that keep up see every record, also in a topic without segments.
constexpr int64_t kUsualLagMs = 30'000, kCompactionPauseMs = 1000;
constexpr int64_t kRecordsOfStep = 4096, kMarksOfStep = 16'384;
constexpr uint64_t kBytesOfStep = 4 * 1024 * 1024;
constexpr size_t kWholeKeyBytesMax = 1024;

// A longer key is known by its beginning, its length and two sums.
std::string short_form(std::string_view key) {
    if (key.size() <= kWholeKeyBytesMax) return std::string(key);
    std::string form = with_number(std::string(key.substr(0, kWholeKeyBytesMax)), key.size(), 4);
    return with_number(with_number(std::move(form), stable_hash(key)), crc32c(key), 4);
}

Sighting sighting_of(const records::Record& record, int64_t base) {
    return {record.offset - base, record.key ? short_form(record.key->view()) : "",
            record.key.has_value(), record.value.has_value()};
}

// A record is read when it has this age.
int64_t compaction_lag_ms(const Policy& policy) {
    return std::max(policy.compaction_lag_ms_min,
                    std::min(policy.compaction_lag_ms_max, kUsualLagMs));
}

class Compactor {
public:
    explicit Compactor(Log& log)
        : log_(log),
          store_(log.store()),
          policy_(log.policy()),
          state_(*log.head.compaction),
          now_ms_(store_.now_ms()) {}

    // Each of these returns when it has something to do again.
    int64_t step() {
        if (state_.is_sweeping) return sweep();
        const int64_t read_ms = read();
        if (state_.horizon > 0 && state_.horizon_ms + policy_.tombstone_ms <= now_ms_)
            return expire_tombstones();
        // A backlog is read first, so that a batch is rewritten once for all of it.
        if (read_ms <= now_ms_ && state_.replaced < 64 * kMarksOfStep) return read_ms;
        const int64_t sweep_ms = sweep_due_ms();
        if (sweep_ms <= now_ms_) {
            state_.is_sweeping = true;
            return now_ms_;
        }
        set_horizon();
        return std::min({read_ms, sweep_ms,
                         state_.horizon > 0 ? state_.horizon_ms + policy_.tombstone_ms : kNeverMs});
    }

    // Forgets the keys whose records retention has deleted, once these may be half of all.
    int64_t prune() {
        if (!state_.prune_from) {
            if (state_.deleted == 0 || 2 * state_.deleted < state_.keys) return kNeverMs;
            state_.deleted = 0;
            state_.prune_from = log_.key(Part::Key);
        }
        std::string end = log_.key(Part::Key);
        ++end.back();
        const auto found = store_.range(*state_.prune_from, end, kRecordsOfStep);
        for (const auto& [key, value] : found)
            if (const auto latest = members::decode<Latest>(value).value();
                latest.offset < log_.head.stored_from) {
                store_.remove(key.view());
                --state_.keys;
                forget_tombstone(latest);
            }
        state_.prune_from.reset();
        if (std::ssize(found) == kRecordsOfStep) state_.prune_from = found.back().key.str();
        return now_ms_;
    }

    // The topic is no longer compacted.
    void drop_unread() {
        if (std::exchange(state_.unread, 0) > 0)
            store_.remove_range(log_.key(Part::Unread, 0), log_.key(Part::Unread, log_.head.end));
    }

private:
    bool is_spent() const { return records_ >= kRecordsOfStep || bytes_ >= kBytesOfStep; }

    // As in Kafka, the unfinished segment waits for the longest lag, and min.compaction.lag.ms also
    // counts from a timestamp that lies in the future.
    int64_t ripe_ms_of(const Entry& entry) const {
        int64_t ripe_ms = entry.appended_ms + compaction_lag_ms(policy_);
        if (const auto& last = log_.head.segment;
            policy_.segments && last && entry.last >= last->from)
            ripe_ms = std::max(ripe_ms, entry.appended_ms + policy_.compaction_lag_ms_max);
        if (!policy_.segments || policy_.compaction_lag_ms_min == 0) return ripe_ms;
        return std::max(ripe_ms, entry.time() + policy_.compaction_lag_ms_min);
    }

    int64_t read() {
        const Head& head = log_.head;
        int64_t due_ms = kNeverMs;
        state_.read_to = std::max(state_.read_to, head.start);
        if (state_.unread > 0) return read_unread();
        const int64_t last_base = log_.last_stable_base();
        log_.for_each_entry(state_.read_to, head.stable(), [&](const Entry& entry) {
            if (entry.base() >= last_base && (entry.is_marker || log_.is_aborted(entry)))
                return false;
            if (const int64_t ripe_ms = ripe_ms_of(entry); ripe_ms > now_ms_) {
                due_ms = std::max(ripe_ms, now_ms_ + kCompactionPauseMs);
                return false;
            }
            read_batch(entry);
            if (is_spent()) due_ms = now_ms_;
            return !is_spent();
        });
        return due_ms;
    }

    void read_batch(const Entry& entry) {
        const bool is_aborted = log_.is_aborted(entry);
        if (entry.is_marker || is_aborted) {
            if (entry.is_marker && is_aborted)
                store_.remove(log_.key(Part::Aborted, *entry.transaction));
            log_.replace(entry, {});
            ++records_;
        } else {
            read_records(entry);
            if (state_.unread > 0) return;
        }
        state_.read_to = entry.last + 1;
    }

    // The records beyond this step's share are stored for the next steps, without their values.
    void read_records(const Entry& entry) {
        Sightings later{entry.base()};
        const auto put_aside = [&] {
            store_.put_as(log_.key(Part::Unread, later.base + later.all.back().distance), later);
            later.all.clear();
            ++state_.unread;
        };
        records::for_each_record(log_.batch_to_open(entry), [&](const records::Record& record) {
            if (record.offset < state_.read_to) return true;
            bytes_ += work_of(record);
            if (records_ < kRecordsOfStep)
                note(later.base, sighting_of(record, later.base));
            else
                later.all.push_back(sighting_of(record, later.base));
            if (std::ssize(later.all) == kRecordsOfStep) put_aside();
            return true;
        }).value();
        if (!later.all.empty()) put_aside();
    }

    int64_t read_unread() {
        const kv::Pair first = log_.range(Part::Unread, 0, log_.head.end, 1).at(0);
        const Sightings sightings = members::decode<Sightings>(first.value).value();
        for (const Sighting& one : sightings.all)
            if (sightings.base + one.distance >= state_.read_to) note(sightings.base, one);
        store_.remove(first.key.view());
        --state_.unread;
        return now_ms_;
    }

    void note(int64_t base, const Sighting& record) {
        const int64_t offset = base + record.distance;
        state_.read_to = offset + 1;
        ++records_;
        if (!record.has_key) return;  // it is older than the setting, and stays
        const std::string key = log_.key(Part::Key) + record.key;
        if (const auto earlier = store_.get_as<Latest>(key)) {
            forget_tombstone(*earlier);
            mark(earlier->offset);
        } else {
            ++state_.keys;
        }
        store_.put(key, members::encode(Latest{offset, !record.has_value}, 16));
        if (record.has_value) return;
        store_.put(log_.key(Part::Tombstone, offset), Bytes::copy(key));
        ++state_.tombstones;
    }

    void forget_tombstone(const Latest& latest) {
        if (!latest.is_tombstone) return;
        store_.remove(log_.key(Part::Tombstone, latest.offset));
        --state_.tombstones;
    }

    void mark(int64_t offset) {
        if (offset < log_.head.stored_from) return;
        store_.put(log_.key(Part::Replaced, offset), kv::kPresent);
        state_.sweep_from = state_.replaced ? std::min(state_.sweep_from, offset) : offset;
        if (state_.replaced++ == 0) state_.replaced_since_ms = now_ms_;
    }

    int64_t sweep_due_ms() const {
        if (state_.replaced == 0) return kNeverMs;
        if (1000 * state_.replaced >= policy_.dirty_per_mille * (state_.replaced + state_.keys))
            return now_ms_;
        return state_.replaced_since_ms + policy_.compaction_lag_ms_max -
               compaction_lag_ms(policy_);
    }

    // Appends the next marks from `from` to before `to`. Returns false if there are no more.
    bool read_marks(std::vector<int64_t>& marks, int64_t from, int64_t to) const {
        const auto most =
            static_cast<size_t>(std::min(state_.replaced - std::ssize(marks), kMarksOfStep));
        const auto found = log_.range(Part::Replaced, from, to, most);
        for (const kv::Pair& pair : found)
            marks.push_back(last_number_in(pair.key));
        return std::ssize(found) == kMarksOfStep;
    }

    void remove_marks(std::span<const int64_t> marks) {
        state_.replaced -= std::ssize(marks);
        state_.sweep_from = marks.back();
        if (marks.size() >= kv::kCutLeast)
            return store_.remove_range(log_.key(Part::Replaced, marks.front()),
                                       log_.key(Part::Replaced, marks.back() + 1));
        for (const int64_t offset : marks)
            store_.remove(log_.key(Part::Replaced, offset));
    }

    int64_t sweep() {
        std::vector<int64_t> marks;
        read_marks(marks, state_.sweep_from, log_.head.end);
        CHECK(std::ssize(marks) == std::min(state_.replaced, kMarksOfStep),
              "the marks are counted");
        // The last batch needs all its marks, or it would be rewritten again.
        if (marks.back() >= log_.head.stored_from) {
            const int64_t end = log_.entries(marks.back(), log_.head.end, 1).at(0).last + 1;
            for (bool goes_on = true; goes_on;)
                goes_on = read_marks(marks, marks.back() + 1, end);
        }
        for (auto next = marks.begin(); next != marks.end() && !is_spent(); ++records_) {
            int64_t to = log_.head.stored_from;
            if (*next >= to) {
                const Entry entry = log_.entries(*next, log_.head.end, 1).at(0);
                log_.replace(
                    entry,
                    records::filter(log_.batch_to_open(entry), [&](const records::Record& record) {
                        bytes_ += work_of(record);
                        return !std::ranges::binary_search(marks, record.offset);
                    }).value());
                to = entry.last + 1;
            }
            const auto end = std::lower_bound(next, marks.end(), to);
            remove_marks({std::exchange(next, end), end});
        }
        state_.is_sweeping = state_.replaced > 0;
        set_horizon();
        return now_ms_;
    }

    void set_horizon() {
        if (state_.horizon > 0 || state_.replaced > 0 || state_.tombstones == 0) return;
        const int64_t horizon = std::min(state_.read_to, log_.last_stable_base());
        if (log_.range(Part::Tombstone, 0, horizon, 1).empty()) return;
        state_.horizon = horizon;
        state_.horizon_ms = now_ms_;
    }

    int64_t expire_tombstones() {
        const auto found = log_.range(Part::Tombstone, 0, state_.horizon, kRecordsOfStep);
        for (const auto& [own, key] : found) {
            const Latest tombstone{last_number_in(own), true};
            store_.remove(key.view());
            --state_.keys;
            forget_tombstone(tombstone);
            mark(tombstone.offset);
        }
        if (std::ssize(found) < kRecordsOfStep) {
            state_.horizon = 0;
            state_.is_sweeping = state_.replaced > 0;
        }
        return now_ms_;
    }

    Log& log_;
    Store& store_;
    const Policy& policy_;
    Compaction& state_;
    const int64_t now_ms_;
    int64_t records_ = 0;
    uint64_t bytes_ = 0;
};

// One step. Returns when the next one is due, unless something is appended.
int64_t compact(Log& log) {
    if (!log.head.compaction) {
        if (!log.policy().compacts) return kNeverMs;
        log.head.compaction.emplace();
    }
    Compactor compactor(log);
    const int64_t prune_ms = compactor.prune();
    try {
        if (log.policy().compacts) return std::min(prune_ms, compactor.step());
    } catch (const kv::UnreadableValue&) {
        // The batch may come back. If it were skipped, its records could outlive their tombstones.
        return std::min(prune_ms, log.store().now_ms() + kUsualLagMs);
    }
    compactor.drop_unread();
    return prune_ms;
}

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
