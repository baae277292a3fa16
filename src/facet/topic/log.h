// facet/topic/log.h: one partition during one command: its batches, their entries and its timer.
// 1. Every stored batch has an entry, and both lie under the batch's last offset. So the first
//    entry from an offset on is that of the batch which has the offset.
// 2. The head is read once, changed in place, and written by finish().
// 3. A partition with something to do later has a lease of the leader, whose end runs chores.h.
#pragma once

#include <map>

#include "facet/topic/store.h"

namespace asterias::topic {

inline constexpr int64_t kNeverMs = INT64_MAX;

class Log {
public:
    // Both outlive it.
    Log(Store& store, const Definition& topic, int32_t index);
    void finish();

    Store& store() const { return store_; }
    const Definition& topic() const { return topic_; }
    Partition partition() const { return {topic_.name, index_}; }
    const Policy& policy() const { return topic_.policy; }
    Position position(Refusal refusal = Refusal::None) const;
    // The offset of the next record. It is behind the end after a jump (going_back.h).
    int64_t next() const;
    // They include the gap before next().
    std::vector<Gap> gaps() const;
    bool has_moved() const { return head.end != end_before_ || head.stable() != stable_before_; }

    std::string key(Part part) const { return small_ + static_cast<char>(part); }
    std::string key(Part part, int64_t number) const {
        return with_number(key(part), static_cast<uint64_t>(number));
    }
    std::string batch_key(int64_t last) const {
        return with_number(large_, static_cast<uint64_t>(last));
    }
    // The records of a part whose numbers are from `from` to before `to`.
    std::vector<kv::Pair> range(Part part, int64_t from, int64_t to, size_t limit) const {
        return store_.range(key(part, from), key(part, to), limit);
    }
    // The entries of the batches that end from `from` to before `to`.
    std::vector<Entry> entries(int64_t from, int64_t to, size_t limit) const;
    // Calls `visit` with these entries until it returns false, and reads few more than that.
    template <typename Visit>
    void for_each_entry(int64_t from, int64_t to, Visit visit) const {
        for (size_t step = 8; from < to; step = std::min<size_t>(4 * step, 512)) {
            const std::vector<Entry> found = entries(from, to, step);
            for (const Entry& entry : found)
                if (!visit(entry)) return;
            if (found.size() < step) return;
            from = found.back().last + 1;
        }
    }
    // As it is stored, so the base offset in its header is the producer's.
    Bytes batch(const Entry& entry) const { return store_.get(batch_key(entry.last)).value(); }
    // With its offsets, for a command that is going to read its records.
    Bytes batch_to_open(const Entry& entry) const;
    bool is_aborted(const Entry& entry) const;

    // Gives the batch the next offsets, and returns the first.
    int64_t add(Bytes batch, std::optional<int64_t> transaction);
    // Replaces the batch of the entry, or removes both if `batch` is empty.
    void replace(Entry entry, Bytes batch);

    // The chores run at this time at the latest.
    void wake_at(int64_t at_ms) { wanted_ms_ = std::min(wanted_ms_, at_ms); }

    Head head;

private:
    Store& store_;
    const Definition& topic_;
    const int32_t index_;
    const std::string small_, large_;  // what its keys begin with
    Bytes stored_head_;
    int64_t end_before_ = 0, stable_before_ = 0;
    int64_t wanted_ms_ = kNeverMs;
};

// The bytes of a record, which count against a bound however well they were compressed.
uint64_t work_of(const records::Record& record);

// The ID of a partition's lease. With the index -1, it is the lease of Table::Deleted.
inline Bytes timer_of(const Partition& partition) { return members::encode(partition); }

// The partitions that one command uses.
class Logs {
public:
    explicit Logs(kv::Run& run) : store(run) {}
    // Writes the heads, and rings the bells of the topics that have moved.
    void finish();

    // Refuses a call that names too many partitions.
    static std::optional<kv::Reply> refusal_of(const auto& call) {
        size_t named = 0;
        if constexpr (requires { call.items; }) named = call.items.size();
        if constexpr (requires { call.partitions.size(); }) named = call.partitions.size();
        if (named <= kCallPartitionsMax) return std::nullopt;
        return kv::Reply::error(
            "ERR one call names at most 8192 partitions (topic-call-partitions-max)");
    }

    // Null if there is no such topic here. Both last as long as this object.
    const Definition* topic(const std::string& name);
    Log* find(const Partition& partition);

    Store store;

private:
    std::map<std::string, std::optional<Definition>> topics_;
    std::map<Partition, Log> logs_;
};

}  // namespace asterias::topic
