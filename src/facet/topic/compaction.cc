#include "facet/topic/compaction.h"

#include "base/check.h"
#include "base/crc32c.h"
#include "base/hash.h"

namespace asterias::topic {
namespace {

// Consumers that keep up see every record, as they do in the active segment of Kafka.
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

private:
    bool is_spent() const { return records_ >= kRecordsOfStep || bytes_ >= kBytesOfStep; }

    int64_t read() {
        const Head& head = log_.head;
        int64_t due_ms = kNeverMs;
        state_.read_to = std::max(state_.read_to, head.start);
        log_.for_each_entry(state_.read_to, head.stable(), [&](const Entry& entry) {
            if (entry.is_marker && entry.last + 1 == head.end) return false;
            if (const int64_t ripe_ms = entry.appended_ms + compaction_lag_ms(policy_);
                ripe_ms > now_ms_) {
                due_ms = std::max(ripe_ms, now_ms_ + kCompactionPauseMs);
                return false;
            }
            read_batch(entry);
            if (is_spent()) due_ms = now_ms_;
            return !is_spent();
        });
        return due_ms;
    }

    // It may stop inside the batch.
    void read_batch(const Entry& entry) {
        const bool is_aborted = log_.is_aborted(entry);
        if (entry.is_marker || is_aborted) {
            if (entry.is_marker && is_aborted)
                store_.remove(log_.key(Part::Aborted, *entry.transaction));
            log_.replace(entry, {});
            ++records_;
        } else {
            bool has_stopped = false;
            records::for_each_record(log_.batch_to_open(entry), [&](const records::Record& record) {
                if (record.offset < state_.read_to) return true;
                has_stopped = records_ >= kRecordsOfStep;
                if (!has_stopped) note(record);
                return !has_stopped;
            }).value();
            if (has_stopped) return;
        }
        state_.read_to = entry.last + 1;
    }

    void note(const records::Record& record) {
        state_.read_to = record.offset + 1;
        bytes_ += work_of(record);
        ++records_;
        if (!record.key) return;  // it is older than the setting, and stays
        const std::string key = log_.key(Part::Key) + short_form(record.key->view());
        if (const auto earlier = store_.get_as<Latest>(key)) {
            forget_tombstone(*earlier);
            mark(earlier->offset);
        } else {
            ++state_.keys;
        }
        store_.put(key, members::encode(Latest{record.offset, !record.value}, 16));
        if (record.value) return;
        store_.put(log_.key(Part::Tombstone, record.offset), Bytes::copy(key));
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

    int64_t sweep() {
        std::vector<int64_t> marks;
        const auto most = static_cast<size_t>(std::min(state_.replaced, kMarksOfStep));
        for (const kv::Pair& pair :
             log_.range(Part::Replaced, state_.sweep_from, log_.head.end, most))
            marks.push_back(last_number_in(pair.key));
        CHECK(marks.size() == most, "the marks are counted");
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
            for (; next != marks.end() && *next < to; ++next, --state_.replaced)
                store_.remove(log_.key(Part::Replaced, state_.sweep_from = *next));
        }
        state_.is_sweeping = state_.replaced > 0;
        set_horizon();
        return now_ms_;
    }

    void set_horizon() {
        if (state_.horizon > 0 || state_.replaced > 0 || state_.tombstones == 0) return;
        const int64_t horizon = std::min(state_.read_to, log_.head.last_base);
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

}  // namespace

int64_t compaction_lag_ms(const Policy& policy) {
    return std::max(policy.compaction_lag_ms_min,
                    std::min(policy.compaction_lag_ms_max, kUsualLagMs));
}

int64_t compact(Log& log) {
    if (!log.head.compaction) {
        if (!log.policy().compacts) return kNeverMs;
        log.head.compaction.emplace();
    }
    Compactor compactor(log);
    const int64_t prune_ms = compactor.prune();
    return log.policy().compacts ? std::min(prune_ms, compactor.step()) : prune_ms;
}

}  // namespace asterias::topic
