#include "service/replica/cache/overlay.h"

#include <algorithm>
#include <bit>

#include "base/mutant.h"
#include "core/store/items.h"
#include "facet/types/types.h"
#include "wire/xxh3/xxh3.h"

namespace asterias::replica {
namespace {

constexpr size_t kSlotsLeast = 16;
constexpr size_t kUndividedSlotsMost = 16 * 1024, kSegments = 1024;

auto& segment_of(auto& segments, uint32_t hash) {
    return segments[uint64_t{hash} * segments.size() >> 32];
}

// With the head of its buffer, and with what the allocator adds on average.
size_t bytes_of(const Bytes& text) { return text.empty() ? 0 : 24 + text.size() + text.size() / 8; }

// The work of one call on the shard, in slots or pages: a few milliseconds.
constexpr size_t kStepsLeast = 256, kStepsMost = 32 * 1024;
constexpr size_t kExcessPerStep = 128;  // bytes
constexpr size_t kFrozenPart = 8;       // of the memory, that one frozen copy may add
constexpr size_t kFrozenBytesLeast = 1024 * 1024, kFrozenBytesMost = 128 * 1024 * 1024;
constexpr size_t kKeyspaceEnd = 5;  // in an engine key

bool is_record(std::string_view key) {
    const auto space = static_cast<kv::Space>(key[0]);
    return space == kv::Space::Data || space == kv::Space::Requests || space == kv::Space::Fences ||
           space == kv::Space::Tracked;
}

bool is_data_key(std::string_view key) { return key[0] == static_cast<char>(kv::Space::Data); }

uint32_t table_number(std::string_view key) {
    const auto byte = [key](size_t i) { return uint32_t{static_cast<uint8_t>(key[i])}; };
    return is_data_key(key) ? byte(5) << 8 | byte(6) : byte(0) << 16;
}

bool is_script(std::string_view key) { return key[0] == static_cast<char>(kv::Space::Scripts); }

Bytes in_space(kv::Space space, std::string_view rest) {
    return Bytes::copy(static_cast<char>(space) + std::string(rest));
}

}  // namespace

RecordTable::RecordTable() : segments_(1) {}

uint32_t RecordTable::hash_of(std::string_view key) {
    return static_cast<uint32_t>(xxh3::hash64(key));
}

void RecordTable::prefetch(std::span<const uint32_t> hashes) const {
    for (const uint32_t hash : hashes)
        if (const auto slots = segment_of(segments_, hash).slots; !slots.empty())
            __builtin_prefetch(&slots[hash & (slots.size() - 1)]);
    for (const uint32_t hash : hashes) {
        const auto slots = segment_of(segments_, hash).slots;
        for (size_t at = hash; !slots.empty(); ++at) {
            const Slot& slot = slots[at & (slots.size() - 1)];
            if (slot.text.empty()) break;
            if (slot.hash != hash) continue;
            __builtin_prefetch(slot.text.data());
            __builtin_prefetch(slot.text.data() + slot.text.size() - 1);
            break;
        }
    }
}

bool RecordTable::Segment::is_shared() {
    if (was_lent && memory.use_count() <= 1) was_lent = false;
    return was_lent;
}

// The slot of the key, or the free one that it would get.
RecordTable::Slot& RecordTable::Segment::place_of(std::string_view key, uint32_t hash) const {
    for (size_t at = hash;; ++at) {
        Slot& slot = slots[at & (slots.size() - 1)];
        if (slot.text.empty()) return slot;
        if (slot.hash == hash && std::string_view(slot.text.view().data(), slot.key_bytes) == key)
            return slot;
    }
}

void RecordTable::Segment::add(Slot slot) {
    size_t at = slot.hash;
    while (!slots[at & (slots.size() - 1)].text.empty())
        ++at;
    slots[at & (slots.size() - 1)] = std::move(slot);
    ++size;
}

// The slots behind it move up, so that no search ends too early.
void RecordTable::Segment::erase(size_t at) {
    const size_t mask = slots.size() - 1;
    slots[at].text = {};
    --size;
    for (size_t next = (at + 1) & mask; !slots[next].text.empty(); next = (next + 1) & mask) {
        if (((next - slots[next].hash) & mask) < ((next - at) & mask)) continue;
        std::swap(slots[at], slots[next]);
        at = next;
    }
}

// Afterwards, the segment is not shared.
void RecordTable::resize(Segment& segment, size_t slots) {
    Segment old = std::exchange(segment, {});
    if (slots > 0) segment.memory = std::make_unique<Slot[]>(slots);
    segment.slots = {segment.memory.get(), slots};
    bytes_ += (slots - old.slots.size()) * sizeof(Slot);
    const bool is_shared = old.is_shared();
    for (Slot& slot : old.slots)
        if (!slot.text.empty()) segment.add(is_shared ? slot : std::move(slot));
}

void RecordTable::divide() {
    Segment old = std::move(segments_[0]);
    bytes_ -= old.slots.size() * sizeof(Slot);
    segments_ = std::vector<Segment>(kSegments);
    const bool is_shared = old.is_shared();
    for (Slot& slot : old.slots) {
        if (slot.text.empty()) continue;
        Segment& segment = segment_of(segments_, slot.hash);
        if (2 * segment.size >= segment.slots.size())
            resize(segment, std::max(kSlotsLeast, 2 * segment.slots.size()));
        segment.add(is_shared ? slot : std::move(slot));
    }
}

RecordTable::Loan RecordTable::lend() {
    for (Segment& segment : segments_)
        segment.was_lent = true;
    Loan loan;
    loan.segments_ = segments_;
    return loan;
}

std::optional<Known> RecordTable::Loan::find(std::string_view key) const {
    const uint32_t hash = hash_of(key);
    const Segment& segment = segment_of(segments_, hash);
    if (segment.size == 0) return std::nullopt;
    const Slot& slot = segment.place_of(key, hash);
    if (slot.text.empty()) return std::nullopt;
    return Known{slot.index, slot.text.suffix(key.size())};
}

std::optional<Known> RecordTable::find(std::string_view key) {
    const uint32_t hash = hash_of(key);
    Segment& segment = segment_of(segments_, hash);
    if (segment.size == 0) return std::nullopt;
    Slot& slot = segment.place_of(key, hash);
    if (slot.text.empty()) return std::nullopt;
    if (!segment.is_shared()) slot.used = true;
    return Known{slot.index, slot.text.suffix(key.size())};
}

const Bytes& RecordTable::put(std::string_view key, std::string_view value, LogIndex index) {
    if (segments_.size() == 1 && segments_[0].slots.size() > kUndividedSlotsMost) divide();
    const uint32_t hash = hash_of(key);
    Segment& segment = segment_of(segments_, hash);
    if (4 * segment.size >= 3 * segment.slots.size())
        resize(segment, std::max(kSlotsLeast, 2 * segment.slots.size()));
    if (segment.is_shared()) resize(segment, segment.slots.size());
    Slot& slot = segment.place_of(key, hash);
    if (slot.text.size() == key.size() + value.size() && slot.text.unique()) {
        // No reader has a slice of the old value.
        value.copy(const_cast<char*>(slot.text.view().data()) + key.size(), value.size());
        slot.index = index;
        slot.used = true;
        return slot.text;
    }
    segment.size += slot.text.empty();
    bytes_ -= bytes_of(slot.text);
    BytesBuilder text(key.size() + value.size());
    text.append(key);
    text.append(value);
    slot = {text.take(), index, hash, static_cast<uint32_t>(key.size()) & 0x7FFF'FFFF, true};
    bytes_ += bytes_of(slot.text);
    return slot.text;
}

bool RecordTable::evict(LogIndex written, bool spare, size_t& steps) {
    for (; hand_segment_ < segments_.size(); ++hand_segment_, hand_slot_ = 0) {
        Segment& segment = segments_[hand_segment_];
        if (segment.is_shared()) continue;
        for (; hand_slot_ < segment.slots.size(); --steps) {
            if (steps == 0) return false;
            Slot& slot = segment.slots[hand_slot_];
            if (slot.text.empty() || (slot.used && spare) || slot.index > written) {
                slot.used = false;
                ++hand_slot_;
                continue;
            }
            bytes_ -= bytes_of(slot.text);
            segment.erase(hand_slot_);
        }
        if (8 * segment.size < segment.slots.size())
            resize(segment, segment.size ? std::bit_ceil(2 * segment.size + 2) : 0);
    }
    hand_segment_ = 0;
    return true;
}

bool RecordTable::dismantle(size_t& steps) {
    for (; !segments_.empty(); segments_.pop_back())
        for (auto& slots = segments_.back().slots; !slots.empty(); --steps) {
            if (steps == 0) return false;
            bytes_ -= sizeof(Slot) + bytes_of(slots.back().text);
            if (!segments_.back().is_shared()) slots.back().text = {};
            slots = slots.first(slots.size() - 1);
        }
    return true;
}

void WrittenKeys::add(const kv::Write& write, LogIndex index) {
    constexpr size_t kBufferBytesLeast = 120, kBufferBytesMost = 8000;
    const Lengths lengths{static_cast<uint32_t>(write.key.size()),
                          static_cast<uint32_t>(write.until.size())};
    const size_t bytes = sizeof lengths + lengths.key + lengths.until;
    const size_t room = size_ > 0 && last_index() == index ? entries_.back().keys.capacity() : 0;
    if (room == 0 || entries_.back().keys.size() + bytes > room)
        entries_.push_back(
            {index, 0, BytesBuilder(std::clamp(4 * room, kBufferBytesLeast, kBufferBytesMost))});
    Entry& entry = entries_.back();
    uint8_t* const at = entry.keys.extend(bytes);
    std::memcpy(at, &lengths, sizeof lengths);
    std::memcpy(at + sizeof lengths, write.key.data(), lengths.key);
    std::copy_n(write.until.data(), lengths.until, at + sizeof lengths + lengths.key);
    ++entry.size;
    ++size_;
}

void WrittenKeys::drop_through(LogIndex index) {
    for (; !entries_.empty() && entries_.front().index <= index; entries_.pop_front())
        size_ -= entries_.front().size;
}

template <typename Visit>
void WrittenKeys::visit(Visit visit) const {
    for (const Entry& entry : entries_)
        for (std::string_view left = entry.keys.view(); !left.empty();) {
            Lengths lengths{};
            std::memcpy(&lengths, left.data(), sizeof lengths);
            left.remove_prefix(sizeof lengths);
            visit(Key{left.substr(0, lengths.key), left.substr(lengths.key, lengths.until)});
            left.remove_prefix(lengths.key + lengths.until);
        }
}

// --- the memory of a shard -----------------------------------------------------------------------

OverlayMemory::Figures::Figures(Registry& registry)
    : bytes(registry.gauge("asterias_leader_cache_bytes",
                           "The part of the cache in which the leaders on this node keep records, "
                           "in bytes.")),
      hits(registry.counter("asterias_leader_cache_hits_total",
                            "Reads of single records that a leader answered from its cache.")) {}

void OverlayMemory::free_discarded(size_t& steps) {
    for (; steps > 0 && !discarded_tables_.empty(); discarded_tables_.pop_back()) {
        RecordTable& table = discarded_tables_.back();
        bytes_ -= table.bytes();
        if (table.dismantle(steps)) continue;
        bytes_ += table.bytes();
        return;
    }
    while (steps > 0 && !discarded_pages_.empty()) {
        Pages& pages = discarded_pages_.back();
        bytes_ -= pages.bytes();
        pages.evict(LogIndex(UINT64_MAX), false, steps);
        bytes_ += pages.bytes();
        if (pages.empty()) discarded_pages_.pop_back();
    }
}

// The further the overlays are above the limit, the further the hand moves.
void OverlayMemory::trim() {
    if (bytes_ <= bytes_max_) return;
    size_t steps = std::min(kStepsLeast + (bytes_ - bytes_max_) / kExcessPerStep, kStepsMost);
    if (bytes_max_ == 0) steps = SIZE_MAX;
    free_discarded(steps);
    for (size_t laps = 2 * overlays_.size(); laps > 0 && bytes_ > bytes_max_; --laps) {
        hand_ %= overlays_.size();
        if (!overlays_[hand_]->evict(steps)) return;
        ++hand_;
    }
}

void OverlayMemory::tick() {
    size_t steps = kStepsMost;
    free_discarded(steps);
    trim();
    figures_.bytes.add(static_cast<int64_t>(bytes_ - std::exchange(bytes_shown_, bytes_)));
    figures_.hits.add(std::exchange(hits_, 0));
}

Overlay::Overlay(OverlayMemory& memory, KeyspaceId keyspace)
    : memory_(memory), keyspace_(keyspace) {
    memory.overlays_.push_back(this);
}

Overlay::~Overlay() {
    clear();
    std::erase(memory_.overlays_, this);
}

void Overlay::account() {
    size_t bytes = elements_.bytes();
    for (const auto& [id, table] : tables_)
        bytes += table.records.bytes();
    memory_.bytes_ += bytes - std::exchange(accounted_, bytes);
}

void Overlay::trim() {
    account();
    memory_.trim();
}

// True at the end of a lap.
bool Overlay::evict(size_t& steps) {
    const bool spare = memory_.bytes_max_ > 0;
    auto it = tables_.lower_bound(hand_);
    while (it != tables_.end() && it->second.records.evict(written_, spare, steps))
        ++it;
    hand_ = it == tables_.end() ? UINT32_MAX : it->first;
    const bool around = it == tables_.end() && elements_.evict(written_, spare, steps);
    if (around) hand_ = 0;
    account();
    return around;
}

void Overlay::clear() {
    account();
    for (auto& [id, table] : std::exchange(tables_, {}))
        memory_.discarded_tables_.push_back(std::move(table.records));
    if (Pages pages = std::exchange(elements_, {}); !pages.empty())
        memory_.discarded_pages_.push_back(std::move(pages));
    accounted_ = 0;
    unwritten_ = {};
    flushed_.clear();
    ++generation_;
}

// --- reading -------------------------------------------------------------------------------------

RecordTable& Overlay::table_of(std::string_view key) {
    const auto first = tables_.begin();  // of the database 0, which most clients use
    return first != tables_.end() && first->first == table_number(key) ? first->second.records
                                                                       : add_table(key);
}

[[gnu::noinline]] RecordTable& Overlay::add_table(std::string_view key) {
    const auto [it, is_new] = tables_.try_emplace(table_number(key));
    if (is_new)
        it->second.prefix =
            Bytes::copy(key.substr(0, is_data_key(key) ? kv::kDataPrefixBytes : kKeyspaceEnd));
    return it->second.records;
}

[[gnu::flatten]] std::optional<Known> Overlay::find(const Bytes& key) {
    auto known =
        is_record(key.view()) ? table_of(key.view()).find(key.view()) : elements_.find(key.view());
    memory_.hits_ += known.has_value();
    if (known) return known;
    for (auto f = flushed_.rbegin(); f != flushed_.rend(); ++f)
        if (f->key <= key && key < f->until) return Known{f->index, {}};
    return std::nullopt;
}

const RecordTable* Overlay::large_table(uint16_t database) const {
    constexpr size_t kLargeBytes = size_t{12} * 1024 * 1024;
    const auto found = tables_.find(database);
    return found != tables_.end() && found->second.records.bytes() >= kLargeBytes
               ? &found->second.records
               : nullptr;
}

bool Overlay::is_unwritten(const Bytes& key) {
    const auto known = find(key);
    return known && known->index > written_;
}

Bytes Overlay::remember(const Bytes& key, std::string_view value) {
    if (is_record(key.view()))
        return table_of(key.view()).put(key.view(), value, {}).suffix(key.size());
    const kv::Write write{key, Bytes::copy(value)};
    elements_.put({&write, 1}, {});
    return write.record;
}

// --- writing -------------------------------------------------------------------------------------

void Overlay::put(std::span<const kv::Write> writes, LogIndex index) {
    bool at_edge = false;
    for (auto write = writes.begin(); write != writes.end();) {
        const auto first = write++;
        const std::string_view key = first->key.view();
        if (key[0] == static_cast<char>(kv::Space::Garbage) && first->until.empty())
            forget_collection(first->key);
        if (!is_record(key) && !kv::is_element(key) && !is_script(key)) continue;
        if (!first->until.empty()) {
            remove_range(*first, index);
            continue;
        }
        if (is_record(key)) {
            table_of(key).put(key, first->record.view(), index);
        } else {
            while (write != writes.end() && write->until.empty() &&
                   kv::is_element(write->key.view()) && std::prev(write)->key < write->key)
                ++write;
            if (!MUTANT(replica_elements_not_overlaid))
                at_edge |= elements_.put({first, write}, index);
        }
        for (const kv::Write& done : std::span(first, write))
            unwritten_.add(done, index);
    }
    if (!at_edge) return;
    // Queues and leaderboards grow at their ends. Each new element there would leave a gap, which
    // the next read would have to look up in the engine.
    for (const kv::Write& write : writes)
        if (write.key[0] == static_cast<uint8_t>(kv::Space::Data) && !write.record.empty())
            for (const auto& [from, to] : kv::beyond_bounds(write.key, write.record))
                elements_.fill(from, to, {});
}

void Overlay::remove_range(const kv::Write& write, LogIndex index) {
    const Bytes &from = write.key, &to = write.until;
    if (!is_record(from.view())) {
        if (from.size() <= kv::kDataPrefixBytes && !is_script(from.view()))
            return elements_.forget(from, to, kStepsMost);
        elements_.put_nothing(from, to, index);
        unwritten_.add(write, index);
        return;
    }
    if (MUTANT(replica_flush_not_hidden)) return;
    account();
    for (auto it = tables_.begin(); it != tables_.end();) {
        if (it->second.prefix < from || it->second.prefix >= to) {
            ++it;
            continue;
        }
        accounted_ -= it->second.records.bytes();
        memory_.discarded_tables_.push_back(std::move(it->second.records));
        it = tables_.erase(it);
    }
    // It says of what it covers all that those said: so they are no more than there are databases.
    std::erase_if(flushed_, [&](const Change& f) { return from <= f.key && f.until <= to; });
    flushed_.push_back({index, from, to});
}

void Overlay::begin_collection(const Bytes& prefix, LogIndex index) {
    for (const kv::Space space : kv::element_spaces()) {
        const Bytes from = in_space(space, prefix.view().substr(1));
        elements_.put_nothing(from, kv::after_prefix(from), index);
    }
}

void Overlay::forget_collection(const Bytes& garbage_key) {
    constexpr size_t kDatabaseAt = 9;
    const std::string place =
        kv::elements_of(keyspace_).str().substr(1).append(garbage_key.view().substr(kDatabaseAt));
    for (const kv::Space space : kv::element_spaces()) {
        const Bytes from = in_space(space, place);
        elements_.forget(from, kv::after_prefix(from), kStepsMost);
    }
}

void Overlay::cover(const port::EngineBatch& batch, LogIndex through) {
    for (const auto& op : batch.ops()) {
        const bool is_range = op.kind == port::EngineBatch::Kind::DeleteRange;
        const kv::Write write{op.key, is_range ? Bytes() : op.value, is_range ? op.value : Bytes()};
        put({&write, 1}, through);
    }
}

void Overlay::written(LogIndex through) {
    written_ = std::max(written_, through);
    std::erase_if(flushed_, [through](const Change& f) { return f.index <= through; });
    unwritten_.drop_through(through);
    trim();
}

// --- copies for other threads --------------------------------------------------------------------

Overlay::Frozen Overlay::freeze_cached(const std::vector<Bytes>& prefixes, bool cached) const {
    Frozen frozen{.pages = {}, .written = written_, .generation = generation_};
    if (cached)
        for (const Bytes& prefix : prefixes)
            elements_.copy(prefix.view(), kv::after_prefix(prefix).view(),
                           3 * kStepsMost / prefixes.size(), frozen.pages);
    frozen.bytes_max = frozen.pages.bytes() + std::clamp(memory_.bytes_max_ / kFrozenPart,
                                                         kFrozenBytesLeast, kFrozenBytesMost);
    return frozen;
}

void Overlay::copy_elements(WrittenKeys::Key change, Pages& to_pages) const {
    if (!change.until.empty())
        elements_.copy(change.key, change.until, SIZE_MAX, to_pages);
    else if (!to_pages.find(change.key))
        elements_.copy(change.key, std::string(change.key) + '\0', 1, to_pages);
}

Overlay::Frozen Overlay::freeze(const std::vector<Bytes>& prefixes, bool cached) {
    Frozen frozen = freeze_cached(prefixes, cached);
    std::vector<std::string_view> sorted;
    std::ranges::transform(prefixes, std::back_inserter(sorted), &Bytes::view);
    std::ranges::sort(sorted);
    if (sorted.empty()) return frozen;
    unwritten_.visit([&](WrittenKeys::Key change) {
        const std::string_view key = change.key;
        const bool is_of_many = key.size() < kv::kElementPrefixBytes && kv::is_element(key);
        if (is_of_many ||
            std::ranges::binary_search(sorted, key.substr(0, kv::kElementPrefixBytes)))
            copy_elements(change, frozen.pages);
    });
    return frozen;
}

Overlay::Frozen Overlay::freeze_all(const std::vector<Bytes>& prefixes, bool cached) {
    Frozen frozen = freeze_cached(prefixes, cached);
    unwritten_.visit([&](WrittenKeys::Key change) {
        if (!is_record(change.key)) copy_elements(change, frozen.pages);
    });
    for (const Change& flush : flushed_)
        frozen.pages.put_nothing(flush.key, flush.until, flush.index);
    unwritten_.visit([&](WrittenKeys::Key change) {
        if (!is_record(change.key)) return;
        Bytes key = Bytes::copy(change.key);
        const auto known = find(key);
        if (!known) return;
        const kv::Write write{std::move(key), known->value};
        frozen.pages.put({&write, 1}, std::max(known->index, unwritten_.last_index()));
    });
    return frozen;
}

void Overlay::lend_records(Frozen& frozen) {
    for (auto& [number, table] : tables_)
        if (is_data_key(table.prefix.view())) frozen.records.emplace(number, table.records.lend());
}

std::optional<Known> Overlay::Frozen::find(std::string_view key) {
    if (const auto it = records.find(table_number(key)); it != records.end())
        if (auto known = it->second.find(key)) return known;
    return pages.find(key);
}

// A write since the freeze has left a page, which the copy does not replace, unless that page was
// evicted again.
void Overlay::adopt(const Frozen& frozen) {
    const bool is_true = frozen.generation == generation_ && elements_.evicted() <= frozen.written;
    if (!frozen.has_grown || frozen.has_overflowed || !is_true) return;
    elements_.fill(frozen.pages, kStepsMost);
    trim();
}

}  // namespace asterias::replica
