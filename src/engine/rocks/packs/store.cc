#include <algorithm>
#include <random>
#include <ranges>

#include "base/mutant.h"
#include "engine/rocks/packs/store_internal.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine::packs {
namespace {

using port::EngineBatch;
using port::KeyValue;

// Each deletion holds a snapshot. Beyond this many, the collector checks all packs instead.
constexpr size_t kDeletionsMax = 16'384;
// The journal keeps each value until a flush, so one is requested after this many packs.
constexpr uint64_t kPacksOfFlush = 2;
// Values that were moved are long-lived, so they share packs. No rule names this stream.
const std::string kMovedStream;

bool deletes(const EngineBatch::Op& op, const Bytes& key) {
    return op.kind == EngineBatch::Kind::DeleteRange && op.key <= key && key < op.value;
}

}  // namespace

std::string random_mark() {
    std::random_device random;
    std::string mark(kMarkBytes, '\0');
    std::ranges::generate(mark, [&] { return static_cast<char>(random()); });
    return mark;
}

Store::Pin::Pin(Store& store) : store_(store) {
    const std::lock_guard lock(store.mutex_);
    place_ = store.pins_.emplace(store.tables.engine.written(), UINT64_MAX);
}

void Store::Pin::leave_out_later_packs() {
    const std::lock_guard lock(store_.mutex_);
    place_->second = store_.last_pack_;
}

Store::Pin::~Pin() {
    const std::lock_guard lock(store_.mutex_);
    store_.pins_.erase(place_);
}

Result<std::unique_ptr<Store>> Store::open(Tables tables, Files& files, Options options) {
    std::unique_ptr<Store> store(new Store(std::move(tables), files, std::move(options)));
    const auto rows = store->tables.engine.snapshot();
    const auto mark = TRY(rows->get(kMarkKey));
    store->mark_ = mark ? mark->str() : random_mark();
    store->has_stored_mark_ = mark.has_value();
    for (const auto& [pack, size] : TRY(files.list())) {
        store->packs_[pack] = {.settled = size, .live_bytes = size, .is_doubted = true};
        store->last_pack_ = pack;
        store->has_packs_ = true;
    }
    if (const auto stored = TRY(rows->get(kDisksKey))) {
        auto disks = members::decode<DiskRecord>(*stored);
        if (!disks) return fail(Errc::Corrupt, "engine: the list of its disks is malformed");
        store->disks_ = std::move(*disks);
        store->last_pack_ = std::max(store->last_pack_, store->disks_.last_pack);
    }
    TRY(store->check_sizes(*rows));
    return store;
}

// Reads the contents rows of each pack from its end, until it reaches the bytes that the file has.
// Without this check, a replica that has lost packs would count as whole until the next scrub.
// The packs on other disks count as missing until the Mover has found them.
Result<void> Store::check_sizes(port::EngineSnapshot& rows) {
    for (std::string end = contents_key(UINT64_MAX, 0);;) {
        const auto last = TRY(rows.scan_down(contents_key(0, 0), end, {.entries = 1}));
        if (last.empty()) return {};
        end = last.front().key.str();
        const std::vector<Listed> values = TRY(decode_contents(last.front()));
        for (const Listed& listed : values | std::views::reverse) {
            const uint64_t pack = listed.extent.pack;
            last_pack_ = std::max(last_pack_, pack);  // also a missing pack keeps its number
            if (options.pause == Duration::zero()) return {};  // the operator is salvaging data
            if (packs_.contains(pack) && listed.extent.end() <= packs_[pack].settled) {
                end = contents_key(pack, 0);
                break;
            }
            if (!TRY(pointer_of(listed, rows))) continue;
            files.places.miss(pack, listed.extent.end());
            const uint64_t size = values.back().extent.end();
            packs_[pack] = {.settled = size, .live_bytes = size, .is_doubted = true};
            has_packs_ = true;
        }
    }
}

Result<std::optional<Bytes>> Store::pointer_of(const Listed& listed,
                                               port::EngineSnapshot& rows) const {
    for (const bool is_spare : {false, true}) {
        auto stored = TRY(is_spare ? rows.get(spare_key(listed.key).view()) : rows.get(listed.key));
        if (stored && is_pointer(stored->view()) &&
            TRY(decode_pointer(*stored)).extent == listed.extent)
            return stored;
    }
    return std::nullopt;
}

void Store::begin() {
    files.disk().expect_small_flushes();
    if (!has_begun_.exchange(true)) bell.ring();
}

bool Store::is_for_pack(const Bytes& key, const Bytes& value) const {
    return value.size() >= options.rule.value_bytes_min && value.size() <= kValueBytesMax &&
           !options.rule.stream_of(key.view()).empty() && !is_pointer(value.view());
}

Result<Bytes> Store::value_of(const Bytes& stored, ByteRange part) const {
    if (!is_pointer(stored.view())) return part.of(stored);
    return files.read(TRY(decode_pointer(stored)), part);
}

// --- appending -----------------------------------------------------------------------------------

Result<Store::Appended> Store::append(Files::WriterPtr writer, std::span<const KeyValue> values,
                                      bool is_staged) {
    if (!writer) {
        std::unique_lock lock(mutex_);
        const uint64_t pack = ++last_pack_;
        lock.unlock();
        writer = TRY(files.create(pack));
        lock.lock();
        packs_[pack] = {.is_open = true, .is_staged = is_staged};
        has_packs_ = true;
    }
    Appended appended{.writer = writer};
    const uint64_t first = writer->size;
    for (const auto& [key, value] : values) {
        const Extent extent{writer->pack, first + appended.bytes, value.size()};
        appended.pointers.push_back(encode_pointer(mark_, extent, value.view()));
        appended.bytes += value.size();
    }
    if (auto written = files.append(writer, values); !written) {
        const std::lock_guard lock(mutex_);
        Pack& pack = packs_.at(writer->pack);
        pack.settled = writer->size;
        pack.is_doubted = true;
        pack.is_open = false;
        pack.is_staged &= first > 0;
        bell.ring();
        return std::unexpected(std::move(written.error()));
    }
    appended.rows.put(Bytes::copy(contents_key(writer->pack, first)), encode_contents(values));
    if (!has_stored_mark_) appended.rows.put(Bytes::literal(kMarkKey), Bytes::copy(mark_));
    return appended;
}

Files::WriterPtr Store::settle(Appended appended, uint64_t dead_bytes) {
    if (dead_bytes > 0) bell.ring();
    const std::lock_guard lock(mutex_);
    Pack& pack = packs_.at(appended.writer->pack);
    pack.settled = appended.writer->size;
    pack.values += appended.pointers.size();
    pack.live_bytes += appended.bytes;
    pack.deleted_bytes += dead_bytes;
    pack.is_open = pack.settled < options.pack_bytes;
    return pack.is_open ? std::move(appended.writer) : nullptr;
}

Result<Store::Appended> Store::append_to(const std::string& stream,
                                         std::span<const KeyValue> values) {
    std::unique_lock lock(mutex_);
    auto open = open_.extract(stream);
    lock.unlock();
    if (open && files.is_unlinked(open.mapped()->pack)) {
        with_packs([&](auto& packs) { packs.at(open.mapped()->pack).is_open = false; });
        open = {};
    }
    return append(open ? std::move(open.mapped()) : nullptr, values, false);
}

void Store::settle_in(const std::string& stream, Appended appended, uint64_t dead_bytes) {
    if (unflushed_bytes_ += appended.bytes;
        unflushed_bytes_ >= kPacksOfFlush * options.pack_bytes) {
        unflushed_bytes_ = 0;
        tables.engine.request_flush();
    }
    const Files::WriterPtr writer = settle(std::move(appended), dead_bytes);
    const std::lock_guard lock(mutex_);
    if (writer && !open_.emplace(stream, writer).second) packs_.at(writer->pack).is_open = false;
}

// --- writing -------------------------------------------------------------------------------------

Result<port::EngineSeq> Store::write_rows(const EngineBatch& rows) {
    Deletion deletion;
    for (const EngineBatch::Op& op : rows.ops()) {
        if (op.kind == EngineBatch::Kind::DeleteRange)
            deletion.spans.push_back({Bytes::copy(op.key.view()), Bytes::copy(op.value.view())});
        const bool replaces = op.kind == EngineBatch::Kind::Put && options.rule.may_replace &&
                              options.rule.may_replace(op.key.view(), op.value);
        if ((op.kind == EngineBatch::Kind::Delete || replaces) &&
            (!options.rule.stream_of(op.key.view()).empty() ||
             op.key.view().starts_with(kSpareKeys)))
            deletion.spans.push_back(
                {Bytes::copy(op.key.view()), Bytes::copy(op.key.str() + '\0')});
    }
    const std::shared_lock no_swap(swap_);
    if (!deletion.spans.empty() && has_packs_)
        deletion.before = std::make_unique<rocksdb::ManagedSnapshot>(&tables.db);
    auto written = tables.engine.write(rows);
    if (written && deletion.before) note(std::move(deletion));
    return written;
}

Result<port::EngineSeq> Store::write(const EngineBatch& batch, bool may_append) {
    const Disk& disk = files.disk();
    if (!may_append || !has_begun_ || disk.failed() || disk.full()) return write_rows(batch);
    const auto& ops = batch.ops();
    std::vector<KeyValue> values;
    std::vector<size_t> places;  // of the values in `ops`
    std::vector<const EngineBatch::Op*> later_ranges;
    for (size_t i = ops.size(); i-- > 0;) {
        const EngineBatch::Op& op = ops[i];
        if (op.kind == EngineBatch::Kind::DeleteRange) later_ranges.push_back(&op);
        if (op.kind != EngineBatch::Kind::Put || !is_for_pack(op.key, op.value) ||
            std::ranges::any_of(later_ranges, [&](auto* range) { return deletes(*range, op.key); }))
            continue;
        values.push_back({op.key, op.value});
        places.push_back(i);
    }
    if (values.empty()) return write_rows(batch);
    std::ranges::reverse(values);
    const std::string stream(options.rule.stream_of(values.front().key.view()));
    auto appended = append_to(stream, values);
    if (!appended) return write_rows(batch);

    EngineBatch rows = batch;
    for (size_t i = 0; i < places.size(); ++i)
        rows.set_value(places[places.size() - 1 - i], appended->pointers[i]);
    rows.append(std::move(appended->rows));
    auto written = write_rows(rows);
    if (written) has_stored_mark_ = true;
    const uint64_t dead_bytes = written ? 0 : appended->bytes;
    settle_in(stream, std::move(*appended), dead_bytes);
    return written;
}

Result<void> Store::move(std::span<const KeyValue> stored) {
    std::vector<KeyValue> values;
    for (const auto& [key, before] : stored)
        values.push_back({key, TRY(value_of(before, {}))});
    return rewrite(kMovedStream, stored, values);
}

Result<void> Store::rewrite(const std::string& stream, std::span<const KeyValue> stored,
                            std::span<const KeyValue> values) {
    Appended appended = TRY(append_to(stream, values));
    const Result<uint64_t> moved = exchange(stored, appended.pointers, appended.rows);
    const uint64_t dead_bytes = appended.bytes - moved.value_or(0);
    settle_in(stream, std::move(appended), dead_bytes);
    TRY(moved);
    has_stored_mark_ = true;
    return {};
}

Result<uint64_t> Store::exchange(std::span<const KeyValue> stored, std::span<const Bytes> pointers,
                                 EngineBatch rows) {
    const std::unique_lock no_writes(swap_);
    if (installs_ > 0) return fail(Errc::NoSpace, "engine: a snapshot is being installed");
    const auto now = tables.engine.snapshot();
    uint64_t bytes = 0;
    std::vector<Extent> left;
    for (size_t i = 0; i < stored.size(); ++i) {
        const auto& [key, before] = stored[i];
        const size_t rows_before = rows.ops().size();
        if (TRY(now->get(key.view())) == before || MUTANT(engine_pack_swap_unchecked))
            rows.put(key, pointers[i]);
        if (const Bytes spare = spare_key(key.view()); TRY(now->get(spare.view())) == before)
            rows.put(spare, pointers[i]);
        if (rows.ops().size() == rows_before) continue;
        bytes += TRY(decode_pointer(pointers[i])).extent.bytes;
        if (is_pointer(before.view())) left.push_back(TRY(decode_pointer(before)).extent);
    }
    TRY(tables.engine.write(rows));
    const std::lock_guard lock(mutex_);
    for (const Extent& extent : left)
        if (packs_.contains(extent.pack)) packs_[extent.pack].deleted_bytes += extent.bytes;
    bell.ring();
    return bytes;
}

Result<void> Store::add_spares(const std::string& stream, std::span<const KeyValue> values) {
    Appended appended = TRY(append_to(stream, values));
    for (size_t i = 0; i < values.size(); ++i)
        appended.rows.put(spare_key(values[i].key.view()), appended.pointers[i]);
    const auto written = write_rows(appended.rows);
    const uint64_t dead_bytes = written ? 0 : appended.bytes;
    settle_in(stream, std::move(appended), dead_bytes);
    TRY(written);
    has_stored_mark_ = true;
    return {};
}

Result<void> Store::store_mark() {
    if (has_stored_mark_) return {};
    EngineBatch row;
    row.put(Bytes::literal(kMarkKey), Bytes::copy(mark_));
    TRY(tables.engine.write(row));
    has_stored_mark_ = true;
    return {};
}

Result<void> Store::check_room(uint64_t bytes) const {
    const uint64_t left =
        (outflow == Outflow::Slow ? kReservesOfCopies : 1) * options.reserve_bytes;
    if (files.disk().available().value_or(UINT64_MAX) >= left + bytes) return {};
    return fail(Errc::NoSpace, "engine: staging would use up the reserve");
}

bool Store::has_room_to_mend(uint64_t bytes) const {
    if (!files.disk().has_room_beside_flushes(bytes)) return false;
    return outflow == Outflow::Free || !files.places.is_incomplete() ||
           files.disk().available().value_or(UINT64_MAX) >=
               kReservesOfCopies * options.reserve_bytes;
}

// --- installs ------------------------------------------------------------------------------------

Store::Deletion Store::begin_install(std::vector<port::Span> spans) {
    const std::unique_lock no_swap(swap_);
    ++installs_;
    return {std::make_unique<rocksdb::ManagedSnapshot>(&tables.db), std::move(spans)};
}

void Store::end_install(Deletion replaced) {
    if (!replaced.spans.empty()) note(std::move(replaced));
    const std::unique_lock no_swap(swap_);
    --installs_;
}

void Store::release(const std::set<uint64_t>& packs, bool are_installed) {
    const std::lock_guard lock(mutex_);
    for (const uint64_t number : packs) {
        Pack& pack = packs_.at(number);
        pack.is_staged = pack.is_open = false;
        if (!are_installed) pack.deleted_bytes = pack.live_bytes;
    }
    bell.ring();
}

// --- for the collector ---------------------------------------------------------------------------

void Store::note(Deletion deletion) {
    if (options.pause == Duration::zero()) return;
    std::unique_lock lock(mutex_);
    const bool has_room = deletions_.size() < kDeletionsMax;
    if (has_room) deletions_.push_back(std::move(deletion));
    lock.unlock();
    if (!has_room) doubt_all();
    bell.ring();
}

std::deque<Store::Deletion> Store::take_deletions() {
    const std::lock_guard lock(mutex_);
    return std::exchange(deletions_, {});
}

void Store::with_packs(const std::function<void(std::map<uint64_t, Pack>&)>& visit) {
    const std::lock_guard lock(mutex_);
    visit(packs_);
}

void Store::doubt_all() {
    const std::lock_guard lock(mutex_);
    for (auto& [number, pack] : packs_)
        pack.is_doubted = true;
}

void Store::close(uint64_t pack) {
    Files::WriterPtr closed;  // after the lock is released
    const std::lock_guard lock(mutex_);
    const auto open =
        std::ranges::find(open_, pack, [](const auto& stream) { return stream.second->pack; });
    if (open == open_.end()) return;
    closed = std::move(open->second);
    open_.erase(open);
    packs_.at(pack).is_open = false;
}

bool Store::is_pinned(uint64_t pack, port::EngineSeq seq) {
    const std::lock_guard lock(mutex_);
    return std::any_of(pins_.begin(), pins_.lower_bound(seq),
                       [pack](const auto& pin) { return pack <= pin.second; });
}

// --- for the mover -------------------------------------------------------------------------------

uint64_t Store::last_pack() {
    const std::lock_guard lock(mutex_);
    return last_pack_;
}

void Store::adopt(uint64_t pack, uint64_t bytes) {
    const std::lock_guard no_check(checking);
    const std::lock_guard lock(mutex_);
    const auto [found, is_new] = packs_.try_emplace(pack, Pack{.live_bytes = bytes});
    Pack& known = found->second;
    if (known.is_open) return;
    known.settled = std::max(known.settled, bytes);
    known.is_doubted |= is_new || known.checked_round > 0;
    last_pack_ = std::max(last_pack_, pack);
    has_packs_ = true;
    bell.ring();
}

}  // namespace asterias::engine::packs
