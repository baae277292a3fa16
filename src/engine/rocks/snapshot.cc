#include <rocksdb/snapshot.h>

#include "base/check.h"
#include "engine/rocks/rocks_internal.h"
#include "engine/rocks/table_files_internal.h"

namespace asterias::engine {
namespace {

using port::Direction;

// Deleted rows and old versions that a scan on a shard steps over: about a millisecond.
constexpr uint64_t kSkippedMax = 500;

uint64_t rows_skipped() {
    const rocksdb::PerfContext& counts = *rocksdb::get_perf_context();
    return counts.internal_key_skipped_count + counts.internal_delete_skipped_count;
}

// The rows of [from, to) in one direction. The bounds outlive it; an empty `to` is none.
class Rows {
public:
    Rows(rocksdb::DB& db, rocksdb::ReadOptions how, const rocksdb::Slice& from,
         const rocksdb::Slice& to, Direction direction)
        : up_(direction == Direction::Up) {
        how.iterate_lower_bound = &from;
        if (!to.empty()) how.iterate_upper_bound = &to;
        rows_.reset(db.NewIterator(how));
        if (up_)
            rows_->SeekToFirst();
        else
            rows_->SeekToLast();
    }
    bool at_row() const { return rows_->Valid(); }
    void next() {
        if (up_)
            rows_->Next();
        else
            rows_->Prev();
    }
    void next_until(const rocksdb::Slice& key) {
        while (at_row() && !has_reached(key))
            next();
    }
    bool has_reached(const rocksdb::Slice& key) const {
        const int order = rows_->key().compare(key);
        return up_ ? order >= 0 : order <= 0;
    }
    void next_to_end() {
        while (at_row())
            next();
    }
    rocksdb::Slice key() const { return rows_->key(); }
    rocksdb::Slice value() const { return rows_->value(); }
    rocksdb::Status status() const { return rows_->status(); }

private:
    const bool up_;
    std::unique_ptr<rocksdb::Iterator> rows_;
};

// An iterator of RocksDB 7.8 that meets a damaged block and then a range tombstone forgets the
// damage and leaves rows out or serves older ones (facebook/rocksdb#11786, fixed in 8.6; found by
// the conformance suite). An iterator that ignores tombstones does not seek again, so it reports:
// this guard is walked beside the real one, over at least the same blocks.
Rows make_guard(rocksdb::DB& db, rocksdb::ReadOptions how, const rocksdb::Slice& from,
                const rocksdb::Slice& to, Direction direction) {
    how.ignore_range_deletions = true;
    return {db, how, from, to, direction};
}

// The result of a scan while it grows.
class Found {
public:
    explicit Found(const port::ScanLimit& limit) : limit_(limit) {}
    void add(const Rows& rows) {
        pairs_.push_back({copy(rows.key()), head_of(rows.value(), limit_.value_bytes)});
        bytes_ += pairs_.back().key.size() + pairs_.back().value.size();
    }
    bool full() const { return limit_.reached(pairs_.size(), bytes_); }
    std::vector<port::KeyValue> take() { return std::move(pairs_); }

private:
    const port::ScanLimit& limit_;
    std::vector<port::KeyValue> pairs_;
    size_t bytes_ = 0;
};

// The same for short ranges, which are read often. The pairs share one buffer: two allocations for
// each of them took a third of the time.
class FoundTogether {
public:
    explicit FoundTogether(const port::ScanLimit& limit) : limit_(limit) {
        if (limit.entries > 1) text_.reserve(2048);
    }
    void add(const Rows& rows) {
        const rocksdb::Slice key = rows.key(), value = rows.value();
        text_.append(key.data(), key.size());
        ends_.push_back(text_.size());
        text_.append(value.data(), std::min(value.size(), limit_.value_bytes));
        ends_.push_back(text_.size());
    }
    size_t size() const { return ends_.size() / 2; }
    bool full() const { return limit_.reached(size(), text_.size()); }
    std::vector<port::KeyValue> take() {
        const Bytes all = text_.take();
        std::vector<port::KeyValue> pairs(ends_.size() / 2);
        size_t from = 0;
        for (size_t i = 0; i < pairs.size(); ++i) {
            const size_t key_end = ends_[2 * i], end = ends_[2 * i + 1];
            pairs[i] = {all.slice(from, key_end - from), all.slice(key_end, end - key_end)};
            from = end;
        }
        return pairs;
    }

private:
    const port::ScanLimit& limit_;
    BytesBuilder text_;
    std::vector<size_t> ends_;  // of keys and values, in turn
};

// The way of a scan through a snapshot, from its first row to its last.
class Walk {
public:
    Walk(rocksdb::DB& db, const rocksdb::Snapshot* snapshot, std::string_view from,
         std::string_view to, Direction direction, rocksdb::SequenceNumber flushed)
        : from_(from),
          to_(to),
          direction_(direction),
          flushed_(flushed),
          guard_(make_guard(db, options(snapshot), lower_, upper_, direction)),
          rows_(db, options(snapshot), lower_, upper_, direction) {}
    Walk(const Walk&) = delete;
    Walk& operator=(const Walk&) = delete;

    // Stands at the last row that was taken, and [from, to) is all that lies behind it.
    bool goes_on(std::string_view from, std::string_view to, Direction direction,
                 rocksdb::SequenceNumber flushed) const {
        if (flushed != flushed_ || direction != direction_) return false;
        const std::string_view last(rows_.key().data(), rows_.key().size());
        if (direction == Direction::Down) return from == from_ && to == last;
        return to == to_ && from.size() == last.size() + 1 && from.back() == '\0' &&
               from.starts_with(last);
    }
    const Rows& rows() const { return rows_; }
    bool at_row() const { return rows_.at_row(); }
    void next() { rows_.next(); }
    // Over what was taken so far, or to the end.
    void check_up_to_row() { guard_.next_until(rows_.key()); }
    void check_to_end() { guard_.next_to_end(); }
    rocksdb::Status status() const {
        return rows_.status().ok() ? guard_.status() : rows_.status();
    }

private:
    static rocksdb::ReadOptions options(const rocksdb::Snapshot* snapshot) {
        rocksdb::ReadOptions how;
        how.snapshot = snapshot;
        how.fill_cache = false;  // a bulk read would push out what clients read
        return how;
    }

    const std::string from_, to_;
    const rocksdb::Slice lower_ = slice(from_), upper_ = slice(to_);
    const Direction direction_;
    const rocksdb::SequenceNumber flushed_;
    Rows guard_, rows_;
};

// Between two steps of a scan the walk is kept: to seek again is to read again what lies behind in
// each level, and that may be large. But it also keeps the memtables that it began with in memory,
// so it is given up when they have been flushed.
class RocksSnapshot final : public port::EngineSnapshot {
public:
    RocksSnapshot(rocksdb::DB& db, const std::atomic<rocksdb::SequenceNumber>& flushed)
        : db_(db), flushed_(flushed), snapshot_(&db) {}

    Result<std::optional<Bytes>> get(std::string_view key) override {
        rocksdb::ReadOptions how;
        how.snapshot = snapshot_.snapshot();
        rocksdb::PinnableSlice value;
        auto status = db_.Get(how, db_.DefaultColumnFamily(), slice(key), &value);
        if (status.IsNotFound()) return std::nullopt;
        if (!status.ok()) return std::unexpected(to_error(status, "snapshot read"));
        return copy(value);
    }

    Result<std::vector<port::KeyValue>> scan(std::string_view from, std::string_view to,
                                             port::ScanLimit limit) override {
        return scan(from, to, limit, Direction::Up);
    }
    Result<std::vector<port::KeyValue>> scan_down(std::string_view from, std::string_view to,
                                                  port::ScanLimit limit) override {
        CHECK(!to.empty(), "a scan that descends begins at a key");
        return scan(from, to, limit, Direction::Down);
    }

private:
    Result<std::vector<port::KeyValue>> scan(std::string_view from, std::string_view to,
                                             port::ScanLimit limit, Direction direction) {
        if (!to.empty() && from >= to) return std::vector<port::KeyValue>();
        std::unique_ptr<Walk> walk = std::move(walk_);
        if (walk && walk->goes_on(from, to, direction, flushed_))
            walk->next();
        else
            walk = std::make_unique<Walk>(db_, snapshot_.snapshot(), from, to, direction, flushed_);
        Found found(limit);
        for (; walk->at_row(); walk->next()) {
            found.add(walk->rows());
            walk->check_up_to_row();
            if (found.full()) break;  // not behind next(): it reads the next value
        }
        if (!found.full()) walk->check_to_end();
        if (auto status = walk->status(); !status.ok())
            return std::unexpected(to_error(status, "scan"));
        if (found.full()) walk_ = std::move(walk);
        return found.take();
    }

    rocksdb::DB& db_;
    const std::atomic<rocksdb::SequenceNumber>& flushed_;
    rocksdb::ManagedSnapshot snapshot_;
    std::unique_ptr<Walk> walk_;  // ends before the snapshot
};

}  // namespace

std::unique_ptr<port::EngineSnapshot> make_snapshot(
    rocksdb::DB& db, const std::atomic<rocksdb::SequenceNumber>& flushed) {
    return std::make_unique<RocksSnapshot>(db, flushed);
}

port::Engine::TryScan scan_memory(rocksdb::DB& db, std::string_view from, std::string_view to,
                                  const port::ScanLimit& limit, Direction direction,
                                  const Littered& littered) {
    CHECK(!to.empty(), "a short range has an upper bound");
    if (from >= to) return std::vector<port::KeyValue>();
    const rocksdb::Slice lower = slice(from), upper = slice(to);
    const uint64_t blocks_before = blocks_read();
    const NoWait no_wait;
    rocksdb::ReadOptions how;
    how.max_skippable_internal_keys = kSkippedMax;  // between two rows
    const uint64_t skipped_before = rows_skipped();
    Rows rows(db, how, lower, upper, direction);
    FoundTogether found(limit);
    bool is_littered = false;
    for (; rows.at_row() && !is_littered; rows.next()) {
        found.add(rows);
        if (found.full()) break;
        is_littered = rows_skipped() - skipped_before > 4 * kSkippedMax;
    }
    rocksdb::Status status = rows.status();
    if (!no_wait.refused() && (is_littered || status.IsIncomplete())) {
        littered(from, to);
        return port::WouldBlock{};
    }
    // What the cache holds was verified when it was read.
    if (status.ok() && blocks_read() != blocks_before) {
        // It also walks over what range deletions hide.
        Rows guard = make_guard(db, how, lower, upper, direction);
        size_t left = found.size() + kSkippedMax;
        for (; guard.at_row() && left > 0 && !(found.full() && guard.has_reached(rows.key()));
             --left)
            guard.next();
        status = guard.status();
        if (left == 0 || status.IsIncomplete()) return port::WouldBlock{};
    }
    if (no_wait.refused()) return port::WouldBlock{};
    if (!status.ok()) return to_error(status, "read of a range");
    return found.take();
}

}  // namespace asterias::engine
