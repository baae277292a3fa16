#include <algorithm>
#include <ranges>
#include <tuple>

#include "base/mutant.h"
#include "engine/rocks/packs/store_internal.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine::packs {
namespace {

using port::KeyValue;
using Packs = std::map<uint64_t, Store::Pack>;

// These count rounds, of which there is one a second. Deletions are gathered before a check,
// and checks before a flush. A pack that still loses values is not rewritten.
constexpr uint64_t kRoundsOfCheck = 5, kRoundsOfFlush = 10, kRoundsOfRest = 20;
// The work of a round that no deletion has asked for.
constexpr uint64_t kDoubtedValuesOfRound = 50'000, kMigratedRowsOfRound = 200'000;
// A value that was overwritten and not deleted leaves no hint.
constexpr auto kPatrolInterval = std::chrono::hours(24);
// A move holds up all writers while it compares this much.
constexpr size_t kMovedBytes = size_t{1024} * 1024, kMovedValues = 256;
constexpr uint64_t kPage = 4096;
constexpr uint64_t kHolesOfPackMax = 1024;  // shorter holes would fragment the file

// A check looks up each value, so it waits until there is something to gain for each.
bool is_due(const Store::Pack& pack) {
    return pack.deleted_bytes > 0 &&
           (16 * pack.deleted_bytes >= pack.live_bytes || pack.deleted_bytes >= 1024 * pack.values);
}

}  // namespace

Collector::~Collector() {
    is_stopping_ = true;
    store_.bell.stop();
    thread_.join();
}

void Collector::run() {
    using Clock = std::chrono::steady_clock;
    Clock::time_point patrol = Clock::now() + kPatrolInterval;
    while (store_.bell.rest(store_.options.pause)) {
        if (Clock::now() >= patrol) {
            patrol = Clock::now() + kPatrolInterval;
            store_.doubt_all();
        }
        const bool has_work = do_round();
        store_.files.disk().tell();
        store_.bell.wait(has_work ? Duration::zero() : Duration(patrol - Clock::now()));
    }
}

bool Collector::do_round() {
    ++round_;
    trace_deletions();
    if (store_.files.disk().failed()) return false;
    bool has_work = check_due();
    has_work |= free_settled();
    has_work |= rewrite_sparse();
    return migrate() || has_work;
}

bool Collector::is_short_of_space() const {
    const uint64_t reserve = store_.options.reserve_bytes;
    return store_.files.disk().available().value_or(UINT64_MAX) < reserve + reserve / 4;
}

// Otherwise the garbage that waits would grow with the rate of deletions.
bool Collector::is_urgent(uint64_t garbage_bytes) const {
    return garbage_bytes >= store_.options.pack_bytes / 2 || is_short_of_space();
}

void Collector::report(const Error& error) {
    const bool is_passing = error.code == Errc::NoSpace || error.code == Errc::Unavailable;
    if (!is_passing && store_.options.log)
        store_.options.log->warn("the space of deleted data is not freed: " + error.describe());
}

// --- finding garbage -----------------------------------------------------------------------------

// An error of the iterator loses only a hint.
void Collector::trace_deletions() {
    std::map<uint64_t, uint64_t> deleted;  // bytes, by pack
    for (const Store::Deletion& deletion : store_.take_deletions()) {
        rocksdb::Slice end;
        rocksdb::ReadOptions how;
        how.snapshot = deletion.before->snapshot();
        how.iterate_upper_bound = &end;
        for (const auto& [from, to] : deletion.spans) {
            if (from >= to) continue;
            end = slice(to);
            const std::unique_ptr<rocksdb::Iterator> rows(store_.tables.db.NewIterator(how));
            for (rows->Seek(slice(from)); rows->Valid() && !is_stopping_; rows->Next())
                if (store_.is_pointer(rows->value().ToStringView()))
                    if (const auto pointer = decode_pointer(copy(rows->value())))
                        deleted[pointer->extent.pack] += pointer->extent.bytes;
            rows->status().PermitUncheckedError();
        }
    }
    store_.with_packs([&](Packs& packs) {
        for (const auto& [number, bytes] : deleted)
            if (packs.contains(number)) packs[number].deleted_bytes += bytes;
        // The damaged values may be among those that were deleted or mended.
        std::erase_if(unreadable_, [&](uint64_t pack) {
            return deleted.contains(pack) ||
                   (round_ % kRoundsOfRest == 0 &&
                    (!packs.contains(pack) || packs[pack].deleted_bytes > 0));
        });
    });
}

bool Collector::check_due() {
    std::vector<uint64_t> due, doubted;
    uint64_t due_bytes = 0;
    store_.with_packs([&](const Packs& packs) {
        for (const auto& [number, pack] : packs) {
            if (pack.is_staged || pack.links > 0 || unreadable_.contains(number)) continue;
            if (is_due(pack)) due_bytes += pack.deleted_bytes;
            if (is_due(pack) || pack.is_doubted) (is_due(pack) ? due : doubted).push_back(number);
        }
    });
    const bool has_work = !due.empty() || !doubted.empty();
    if (round_ % kRoundsOfCheck != 0 && !is_urgent(due_bytes)) due.clear();
    for (const uint64_t pack : due) {
        if (is_stopping_ || store_.files.disk().full()) return true;
        std::ignore = check(pack);
        trace_deletions();
    }
    // A crash leaves its garbage in the newest packs.
    for (uint64_t values = 0; !doubted.empty() && values < kDoubtedValuesOfRound;
         doubted.pop_back()) {
        if (is_stopping_ || store_.files.disk().full()) return true;
        values += 64 + check(doubted.back()).value_or(Live()).size();
    }
    return has_work;
}

Result<Collector::Live> Collector::check(uint64_t pack) {
    const std::lock_guard no_links(store_.checking);
    Store::Pack before;
    store_.with_packs([&](Packs& packs) { before = packs.at(pack); });
    if (before.links > 0) return fail(Errc::Unavailable, "engine: a snapshot needs the pack");
    Live live;
    std::vector<Extent> extents;
    const auto look_up = [&]() -> Result<void> {
        const auto now = store_.tables.engine.snapshot();
        port::EngineBatch emptied;
        for (const KeyValue& row :
             TRY(now->scan(contents_key(pack, 0), contents_key(pack, before.settled), {}))) {
            const size_t live_before = live.size();
            for (const Listed& listed : TRY(decode_contents(row))) {
                auto stored = TRY(store_.pointer_of(listed, *now));
                if (!stored) continue;
                live.push_back({Bytes::copy(listed.key), std::move(*stored)});
                extents.push_back(listed.extent);
            }
            if (live.size() == live_before) emptied.del(row.key);
        }
        if (!emptied.empty()) TRY(store_.tables.engine.write(emptied));
        return {};
    };
    if (auto looked = look_up(); !looked) {
        report(looked.error());
        if (looked.error().code == Errc::Corrupt) unreadable_.insert(pack);
        return std::unexpected(std::move(looked.error()));
    }
    store_.with_packs([&](Packs& packs) {
        Store::Pack& after = packs.at(pack);
        after.values += live.size() - before.values;
        after.live_bytes -= before.live_bytes;
        for (const Extent& extent : extents)
            after.live_bytes += extent.bytes;
        after.deleted_bytes -= before.deleted_bytes;
        // An append that failed meanwhile has left garbage that this check has not seen.
        after.is_doubted &= after.settled != before.settled;
        after.checked_round = round_;
    });
    unflushed_garbage_bytes_ += before.deleted_bytes;
    plan(pack, before.settled, extents);
    return live;
}

// `live` are all values below `settled` that have a pointer, in ascending order.
void Collector::plan(uint64_t pack, uint64_t settled, const std::vector<Extent>& live) {
    if (live.empty()) store_.close(pack);
    Freeing freeing{.seq = store_.tables.engine.written(), .pack = pack, .round = round_};
    const uint64_t hole_bytes_min = std::max(kPage, store_.options.pack_bytes / kHolesOfPackMax);
    uint64_t garbage_bytes = 0;
    for (size_t i = 0; i <= live.size(); ++i) {
        const uint64_t from = i == 0 ? 0 : live[i - 1].end();
        const uint64_t to = i == live.size() ? settled : live[i].offset;
        const uint64_t first = (from + kPage - 1) / kPage * kPage, last = to / kPage * kPage;
        garbage_bytes += to - from;
        if (last < first + hole_bytes_min) continue;
        freeing.holes.push_back({pack, first, last - first});
        garbage_bytes -= last - first;
    }
    store_.with_packs([&](Packs& packs) {
        Store::Pack& now = packs.at(pack);
        now.garbage_bytes = garbage_bytes;
        freeing.is_whole = live.empty() && !now.is_open && now.settled == settled;
        if (freeing.is_whole) packs.erase(pack);
    });
    if (freeing.is_whole || !freeing.holes.empty()) freeings_.push_back(std::move(freeing));
}

// --- freeing -------------------------------------------------------------------------------------

bool Collector::free_settled() {
    const port::EngineSeq durable = store_.tables.engine.durable();
    std::deque<Freeing> pinned;
    for (; !freeings_.empty() && !is_stopping_; freeings_.pop_front()) {
        Freeing& next = freeings_.front();
        if (next.seq > durable && !MUTANT(engine_pack_freed_before_durable)) {
            const bool has_waited = round_ >= std::max(next.round, flush_round_) + kRoundsOfFlush;
            if (has_waited || is_urgent(unflushed_garbage_bytes_)) {
                unflushed_garbage_bytes_ = 0;
                flush_round_ = round_;
                store_.tables.engine.request_flush();
            }
            break;
        }
        if (store_.is_pinned(next.pack, next.seq) && !MUTANT(engine_pack_freed_under_view)) {
            pinned.push_back(std::move(next));
            continue;
        }
        if (next.is_whole) {
            store_.files.remove(next.pack);
            continue;
        }
        uint64_t left_bytes = 0;
        for (const Extent& hole : next.holes)
            if (left_bytes > 0 || !store_.files.punch(hole)) left_bytes += hole.bytes;
        if (left_bytes == 0) continue;
        // This file system has no holes, so the pack must be rewritten.
        store_.with_packs([&](Packs& packs) {
            if (packs.contains(next.pack) && packs[next.pack].checked_round == next.round)
                packs[next.pack].garbage_bytes += left_bytes;
        });
    }
    std::ranges::move(pinned | std::views::reverse, std::front_inserter(freeings_));
    return !freeings_.empty();
}

// --- moving values -------------------------------------------------------------------------------

Result<void> Collector::move(const Live& values) {
    for (size_t from = 0, to = 0; from < values.size(); from = to) {
        uint64_t bytes = 0;
        for (; to < values.size() && to - from < kMovedValues && bytes < kMovedBytes; ++to) {
            const Bytes& stored = values[to].value;
            bytes += store_.is_pointer(stored.view()) ? TRY(decode_pointer(stored)).extent.bytes
                                                      : stored.size();
        }
        if (is_stopping_) return fail(Errc::Unavailable, "engine: closing");
        if (store_.is_crowded || !store_.files.disk().has_room_beside_flushes(bytes))
            return fail(Errc::NoSpace, "engine: no room to move values");
        TRY(store_.move(std::span(values).subspan(from, to - from)));
    }
    return {};
}

bool Collector::rewrite_sparse() {
    uint64_t live_bytes = 0, garbage_bytes = 0;
    bool has_sparse = false;
    std::vector<std::pair<double, uint64_t>> resting;  // the live share of a pack, and its number
    store_.with_packs([&](const Packs& packs) {
        for (const auto& [number, pack] : packs) {
            live_bytes += pack.live_bytes;
            garbage_bytes += pack.garbage_bytes;
            if (8 * pack.garbage_bytes <= pack.live_bytes || unreadable_.contains(number)) continue;
            has_sparse = true;
            if (pack.checked_round + kRoundsOfRest <= round_)
                resting.emplace_back(
                    static_cast<double>(pack.live_bytes) / static_cast<double>(pack.garbage_bytes),
                    number);
        }
    });
    const uint64_t allowed =
        is_short_of_space() ? 0 : live_bytes / 8 + store_.options.pack_bytes / 4;
    if (!has_sparse || garbage_bytes <= allowed) return false;
    // The old packs stay while a snapshot pins them, so a move would only take more space.
    if (!freeings_.empty() && store_.is_pinned(freeings_.front().pack, freeings_.front().seq) &&
        freeings_.front().round + kRoundsOfRest <= round_)
        return true;
    std::ranges::sort(resting);
    for (const auto& [share, pack] : resting) {
        if (garbage_bytes <= allowed) break;
        store_.with_packs(
            [&](const Packs& packs) { garbage_bytes -= packs.at(pack).garbage_bytes; });
        store_.close(pack);
        const auto live = check(pack);
        if (!live || live->empty()) continue;
        const Result<void> moved = move(*live);
        if (!moved) report(moved.error());
        if (!moved && moved.error().code == Errc::Corrupt) unreadable_.insert(pack);
        std::ignore = check(pack);
        if (!moved) break;
        trace_deletions();
        free_settled();
    }
    return true;
}

// The row kMigrationKey has the key at which the migration goes on.
bool Collector::migrate() {
    if (is_migrated_ || !store_.has_begun()) return false;
    if (is_short_of_space()) return true;
    const auto step = [this]() -> Result<void> {
        const auto now = store_.tables.engine.snapshot();
        const Bytes first = TRY(now->get(kMigrationKey)).value_or(Bytes());
        Bytes from = first;
        // The old values take their space until a compaction has brought the pointers to them.
        for (uint64_t rows = 0; from.view() < kOwnKeys && rows < kMigratedRowsOfRound &&
                                uncompacted_bytes_ < store_.options.pack_bytes;) {
            const port::ScanLimit limit{.entries = 4096, .bytes = kMovedBytes};
            Live found = TRY(now->scan(from.view(), kOwnKeys, limit));
            rows += found.size();
            from = limit.reached_by(found) ? Bytes::copy(found.back().key.str() + '\0')
                                           : Bytes::literal(kOwnKeys);
            std::erase_if(found, [this](const KeyValue& row) {
                return store_.is_pointer(row.value.view()) ||
                       !store_.is_for_pack(row.key, row.value);
            });
            if (found.empty()) continue;
            TRY(move(found));
            uncompacted_ = {uncompacted_ ? uncompacted_->from : found.front().key, from};
            for (const KeyValue& row : found)
                uncompacted_bytes_ += row.value.size();
        }
        port::EngineBatch progress;
        progress.put(Bytes::literal(kMigrationKey), from);
        if (from != first) TRY(store_.tables.engine.write(progress));
        is_migrated_ = from.view() == kOwnKeys;
        return {};
    };
    if (const auto done = step(); !done) {
        report(done.error());
        is_migrated_ = done.error().code == Errc::Corrupt;  // the repair replaces that replica
    }
    if (uncompacted_ && store_.tables.compact(uncompacted_->from.str(), uncompacted_->to.str())) {
        uncompacted_.reset();
        uncompacted_bytes_ = 0;
    }
    is_migrated_ &= !uncompacted_;
    return !is_migrated_;
}

}  // namespace asterias::engine::packs
