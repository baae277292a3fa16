// core/store/slot.h: the slot of a key, as in Redis Cluster, and runs of slots. The partitions of a
// keyspace divide the slots among them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

namespace asterias::kv {

inline constexpr uint32_t kSlots = 16384;

// The bytes between the first '{' and the next '}', if there are any, or else the whole key.
std::string_view hash_tag_of(std::string_view key);
uint32_t slot_of(std::string_view key);

// The slots with first <= slot < end.
struct Slots {
    uint32_t first = 0, end = kSlots;
    bool operator==(const Slots&) const = default;

    uint32_t size() const { return end - first; }
    bool is_all() const { return size() == kSlots; }
    bool has(uint32_t slot) const { return first <= slot && slot < end; }
    bool has_key(std::string_view key) const { return is_all() || has(slot_of(key)); }
    bool meets(Slots other) const { return first < other.end && other.first < end; }
    // Requires that they meet.
    Slots common(Slots other) const {
        return {std::max(first, other.first), std::min(end, other.end)};
    }
};

}  // namespace asterias::kv
