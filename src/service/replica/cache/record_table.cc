#include "service/replica/cache/record_table.h"

#include <algorithm>
#include <bit>

namespace asterias::replica {
namespace {

constexpr size_t kSlotsLeast = 16;
constexpr size_t kUndividedSlotsMost = 16 * 1024, kSegments = 1024;

uint32_t hash_of(std::string_view key) {
    return static_cast<uint32_t>(std::hash<std::string_view>{}(key));
}

// With the head of its buffer, and with what the allocator adds on average.
size_t bytes_of(const Bytes& text) { return text.empty() ? 0 : 24 + text.size() + text.size() / 8; }

}  // namespace

// The slot of the key, or the free one that it would get.
RecordTable::Slot& RecordTable::Segment::place_of(std::string_view key, uint32_t hash) {
    for (size_t at = hash;; ++at) {
        Slot& slot = slots[at & (slots.size() - 1)];
        if (slot.text.empty()) return slot;
        if (slot.hash == hash && slot.text.view().substr(0, slot.key_bytes) == key) return slot;
    }
}

void RecordTable::Segment::move_in(Slot& slot) {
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

void RecordTable::resize(Segment& segment, size_t slots) {
    std::vector<Slot> old = std::exchange(segment.slots, std::vector<Slot>(slots));
    bytes_ += (slots - old.size()) * sizeof(Slot);
    segment.size = 0;
    for (Slot& slot : old)
        if (!slot.text.empty()) segment.move_in(slot);
}

void RecordTable::divide() {
    std::vector<Slot> old = std::move(segments_[0].slots);
    bytes_ -= old.size() * sizeof(Slot);
    segments_ = std::vector<Segment>(kSegments);
    for (Slot& slot : old) {
        if (slot.text.empty()) continue;
        Segment& segment = segment_of(slot.hash);
        if (2 * segment.size >= segment.slots.size())
            resize(segment, std::max(kSlotsLeast, 2 * segment.slots.size()));
        segment.move_in(slot);
    }
}

std::optional<Known> RecordTable::find(std::string_view key) {
    const uint32_t hash = hash_of(key);
    Segment& segment = segment_of(hash);
    if (segment.size == 0) return std::nullopt;
    Slot& slot = segment.place_of(key, hash);
    if (slot.text.empty()) return std::nullopt;
    slot.used = true;
    return Known{slot.index, slot.text.suffix(key.size())};
}

const Bytes& RecordTable::put(std::string_view key, std::string_view value, LogIndex index) {
    if (segments_.size() == 1 && segments_[0].slots.size() > kUndividedSlotsMost) divide();
    const uint32_t hash = hash_of(key);
    Segment& segment = segment_of(hash);
    if (4 * segment.size >= 3 * segment.slots.size())
        resize(segment, std::max(kSlotsLeast, 2 * segment.slots.size()));
    Slot& slot = segment.place_of(key, hash);
    if (slot.text.size() == key.size() + value.size() && slot.text.unique()) {
        // No reader has a slice of the old value.
        std::ranges::copy(value, const_cast<char*>(slot.text.view().data()) + key.size());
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
            slots.pop_back();
        }
    return true;
}

}  // namespace asterias::replica
