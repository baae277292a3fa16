// service/replica/cache/record_table.h: records by their key, in memory.
//
// A hash table with open addressing. A large one consists of many segments, which grow and shrink
// one at a time, so that no operation takes long. Threading: one owner.
#pragma once

#include "service/replica/cache/pages.h"

namespace asterias::replica {

class RecordTable {
public:
    std::optional<Known> find(std::string_view key);
    // Returns the table's copy of the key, followed by the value. It lasts until the next change.
    const Bytes& put(std::string_view key, std::string_view value, LogIndex index);
    // As in Pages, by slots.
    bool evict(LogIndex written, bool spare, size_t& steps);
    // For a table that is not needed any more: frees some of it. True when nothing is left.
    bool dismantle(size_t& steps);
    size_t bytes() const { return bytes_; }

private:
    struct Slot {
        Bytes text;  // the key and the value; empty if the slot is free
        LogIndex index;
        uint32_t hash = 0;
        uint32_t key_bytes : 31 = 0;
        uint32_t used : 1 = 0;
    };
    struct Segment {
        std::vector<Slot> slots;  // a power of two, or none
        size_t size = 0;

        Slot& place_of(std::string_view key, uint32_t hash);
        void move_in(Slot& slot);
        void erase(size_t at);
    };

    Segment& segment_of(uint32_t hash) {
        return segments_[uint64_t{hash} * segments_.size() >> 32];
    }
    void resize(Segment& segment, size_t slots);
    void divide();

    std::vector<Segment> segments_{1};
    size_t bytes_ = 0;
    size_t hand_segment_ = 0, hand_slot_ = 0;
};

}  // namespace asterias::replica
