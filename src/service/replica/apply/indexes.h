// service/replica/apply/indexes.h: what every replica derives from the records of its group, in the
// engine batch that has them: the keys in the order of their deadlines
// (core/store/indexes/deadlines.h), and a key count (core/store/indexes/key_counter.h). Nothing of
// it stands in the log.
//
// Data of a61f4af has neither: a walk over all keys makes both, once, while the group serves.
// Threading: one shard.
#pragma once

#include <algorithm>
#include <functional>

#include "base/time.h"
#include "core/store/indexes/key_counter.h"
#include "core/store/record.h"
#include "port/engine.h"
#include "port/scope.h"
#include "port/shard.h"

namespace asterias::replica {

// How many records a scan of all keys takes in at a time. Only their heads are copied, but the
// engine reads the values, too, and these may be large: so it begins with few records, and takes
// more as long as a slice is quick.
// Threading: none.
class ScanPace {
public:
    explicit ScanPace(size_t entries_most) : most_(entries_most) {}
    port::ScanLimit next() const {
        return {.entries = std::min(entries_, most_),
                .bytes = 1024 * 1024,
                .value_bytes = kv::kRecordHeadBytes};
    }
    void took(Duration time) {
        if (time > kSlow) entries_ = std::max(entries_ / 4, kLeast);
        if (time < kQuick) entries_ = std::min(entries_ * 2, most_);
    }

private:
    static constexpr size_t kLeast = 8, kFirst = 16;
    static constexpr Duration kQuick = milliseconds(20), kSlow = milliseconds(100);
    const size_t most_;
    size_t entries_ = kFirst;
};

class Indexes {
public:
    // `noted` hears of each deadline that is written. What is passed by reference outlives this.
    Indexes(port::Shard& shard, port::Engine& engine, GroupId group, KeyspaceId keyspace,
            std::function<void(int64_t at_ms)> noted);

    // From the engine, which has all that was applied: at the start, and after an install. `born`:
    // nothing ever was. Errors: those of the engine; Corrupt, Unsupported.
    port::Task<Result<void>> load(bool born);

    // A write of an entry that is applied, of a data key, of a range of them, or of a deadline.
    void note(const kv::Write& write);
    // What goes into the engine with the writes noted so far, in this order.
    bool empty() const { return rows_.empty(); }
    void move_to(port::EngineBatch& batch) { batch.append(std::exchange(rows_, {})); }

    const kv::KeyCounter& key_counter() const { return key_counter_; }

    // A walk is due. Spawn it at a moment when the engine has all that was noted; it ends by
    // itself, or soon after `scope` was asked to stop.
    bool wants_walk() const { return loaded_ && keyspace_ && key_counter_.wants_walk(); }
    port::Task<> walk(const port::Scope& scope, std::function<void(const Error&)> damaged);

private:
    void add(std::vector<kv::Write>& writes);

    port::Shard& shard_;
    port::Engine& engine_;
    const GroupId group_;
    const KeyspaceId keyspace_;
    const std::function<void(int64_t)> noted_;
    kv::KeyCounter key_counter_;
    port::EngineBatch rows_;
    std::vector<kv::Write> made_;  // between two calls only: its memory is used again
    bool loaded_ = false;
    uint64_t generation_ = 0;  // of load(): an earlier walk ends
};

}  // namespace asterias::replica
