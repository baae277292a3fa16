// The spans of keys that deletions have emptied, and which whole tables can go without uncovering
// what their tombstones hide (space_internal.h).
#include <algorithm>
#include <span>

#include "engine/rocks/space_internal.h"

namespace asterias::engine {
namespace {

// More are not worth the memory: compactions find what is left.
constexpr size_t kSpansMax = 20'000;

using Span = EmptiedSpans::Span;
using Table = rocksdb::SstFileMetaData;

// The tables that lie within one span.
struct Content {
    std::vector<const Table*> lids, others;
};

// Below level 0 the tables of a level are in order, and do not overlap.
bool overlaps(const Table& table, const rocksdb::LevelMetaData& level) {
    const auto next =
        std::ranges::lower_bound(level.files, table.smallestkey, {}, &Table::largestkey);
    return next != level.files.end() && next->smallestkey <= table.largestkey;
}

// One for each span.
std::vector<Content> contents_of(const std::vector<Span>& spans,
                                 const rocksdb::ColumnFamilyMetaData& tables) {
    std::vector<Content> contents(spans.size());
    for (size_t level = 1; level < tables.levels.size(); ++level) {
        const auto deeper = std::span(tables.levels).subspan(level + 1);
        for (const Table& table : tables.levels[level].files) {
            const auto span = std::ranges::upper_bound(spans, table.largestkey, {}, &Span::to);
            if (span == spans.end() || table.smallestkey < span->from) continue;
            const bool is_lid = table.largest_seqno >= span->earliest &&
                                std::ranges::any_of(deeper, [&table](const auto& below) {
                                    return overlaps(table, below);
                                });
            Content& content = contents[static_cast<size_t>(span - spans.begin())];
            (is_lid ? content.lids : content.others).push_back(&table);
        }
    }
    return contents;
}

// The span without the last key of each lid, in order.
std::vector<TablePlan::Range> around_lids(const Span& span, std::vector<const Table*> lids) {
    std::ranges::sort(lids, {}, &Table::largestkey);
    std::vector<TablePlan::Range> ranges;
    std::string from = span.from;
    for (const Table* lid : lids) {
        if (from < lid->largestkey) ranges.emplace_back(from, lid->largestkey);
        from = lid->largestkey + '\0';
    }
    if (from < span.to) ranges.emplace_back(from, span.to);
    return ranges;
}

}  // namespace

// [from, to) belongs to no span any more.
void EmptiedSpans::cut(std::string_view from, std::string_view to) {
    auto it = spans_.upper_bound(from);
    if (it != spans_.begin()) --it;
    while (it != spans_.end() && it->first < to) {
        if (it->second.to <= from) {
            ++it;
            continue;
        }
        const std::string first = it->first;
        Emptied rest = std::move(it->second);
        it = spans_.erase(it);
        if (first < from) {
            Emptied left = rest;
            left.to = from;
            spans_.emplace(first, std::move(left));
        }
        if (rest.to > to) it = spans_.emplace(std::string(to), std::move(rest)).first;
    }
}

void EmptiedSpans::cut_key(std::string_view key) {
    const auto behind = spans_.upper_bound(key);
    if (behind != spans_.begin() && key < std::prev(behind)->second.to)
        cut(key, std::string(key) + '\0');
}

void EmptiedSpans::add(std::string_view from, std::string_view to, uint64_t batch) {
    if (from >= to) return;
    cut(from, to);
    spans_.emplace(std::string(from), Emptied{std::string(to), batch, 0, 0});
}

uint64_t EmptiedSpans::begin(const port::EngineBatch& batch) {
    using Kind = port::EngineBatch::Kind;
    std::lock_guard lock(mutex_);
    const uint64_t id = ++batches_;
    for (const auto& op : batch.ops()) {
        if (op.kind == Kind::DeleteRange) add(op.key.view(), op.value.view(), id);
        if (op.kind == Kind::Put) cut_key(op.key.view());
    }
    if (spans_.size() > kSpansMax) spans_.clear();
    count();
    return id;
}

void EmptiedSpans::written(uint64_t number, const port::EngineBatch& batch,
                           rocksdb::SequenceNumber last) {
    touch(batch);  // another writer's span may have come between begin() and the write
    std::lock_guard lock(mutex_);
    for (auto& [from, span] : spans_) {
        if (span.batch != number) continue;
        span.earliest = last - std::min<uint64_t>(last, batch.ops().size() - 1);
        span.deletion = last;
    }
}

void EmptiedSpans::refused(uint64_t number) {
    std::lock_guard lock(mutex_);
    std::erase_if(spans_, [&](const auto& span) { return span.second.batch == number; });
    count();
}

void EmptiedSpans::touch(const port::EngineBatch& batch) {
    if (empty()) return;
    std::lock_guard lock(mutex_);
    for (const auto& op : batch.ops())
        if (op.kind == port::EngineBatch::Kind::Put) cut_key(op.key.view());
    if (spans_.size() > kSpansMax) spans_.clear();
    count();
}

void EmptiedSpans::clear() {
    std::lock_guard lock(mutex_);
    spans_.clear();
    count();
}

std::vector<EmptiedSpans::Span> EmptiedSpans::up_to(rocksdb::SequenceNumber last) {
    std::vector<Span> found;
    const std::lock_guard lock(mutex_);
    for (const auto& [from, span] : spans_)
        if (span.deletion != 0 && span.deletion <= last)
            found.push_back({from, span.to, span.earliest, span.deletion});
    return found;
}

bool EmptiedSpans::has_later(rocksdb::SequenceNumber number) {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(spans_,
                               [&](const auto& span) { return span.second.deletion > number; });
}

void EmptiedSpans::forget(const Span& span) {
    const std::lock_guard lock(mutex_);
    for (auto it = spans_.lower_bound(span.from); it != spans_.end() && it->first < span.to;)
        it = it->second.deletion == span.deletion ? spans_.erase(it) : std::next(it);
    count();
}

// Deleting whole tables without uncovering what their tombstones hide (space_internal.h).

TablePlan plan_tables(const std::vector<Span>& spans, const rocksdb::ColumnFamilyMetaData& tables) {
    TablePlan plan;
    const std::vector<Content> contents = contents_of(spans, tables);
    for (size_t i = 0; i < spans.size(); ++i) {
        const auto& [lids, others] = contents[i];
        if (lids.empty() && others.empty()) plan.finished.push_back(spans[i]);
        for (const Table* lid : lids)
            plan.lids.emplace_back(lid->smallestkey, lid->largestkey);
        for (TablePlan::Range& range : around_lids(spans[i], lids)) {
            const auto can_go = [&range](const Table* table) {
                return !table->being_compacted && range.first <= table->smallestkey &&
                       table->largestkey < range.second;
            };
            if (std::ranges::any_of(others, can_go)) plan.deletable.push_back(std::move(range));
        }
    }
    return plan;
}

bool CompactionGate::close(Duration patience) {
    std::unique_lock lock(mutex_);
    is_closed_ = true;
    return changed_.wait_for(lock, patience, [this] { return running_ == 0; });
}

void CompactionGate::open() {
    const std::lock_guard lock(mutex_);
    is_closed_ = false;
    changed_.notify_all();
}

void CompactionGate::limit(std::function<bool(int running)> has_room_beside) {
    const std::lock_guard lock(mutex_);
    has_room_beside_ = std::move(has_room_beside);
    changed_.notify_all();
}

// RocksDB calls both without its own mutex, also for a table that only changes its level.
void CompactionGate::OnCompactionBegin(rocksdb::DB*, const rocksdb::CompactionJobInfo&) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] {
        return !is_closed_ && (running_ == 0 || !has_room_beside_ || has_room_beside_(running_));
    });
    ++running_;
}

void CompactionGate::OnCompactionCompleted(rocksdb::DB*, const rocksdb::CompactionJobInfo&) {
    const std::lock_guard lock(mutex_);
    --running_;
    changed_.notify_all();
}

}  // namespace asterias::engine
