// facet/ap/ids.h: names within a copy. Each is a prefix of the names below it, and of no other.
//
//   segment = {u16}   key = segment{database u16}{length u32}{key}
//   bucket = key{u16}   cell of an element = bucket{kind u8}{length u32}{element}
//
// The cell of a key itself, its *head*, has the name of the key. Numbers are big-endian.
#pragma once

#include <array>

#include "base/bytes.h"

namespace asterias::ap {

// The ring assigns whole segments to copies.
inline constexpr size_t kSegments = 4096, kSegmentsOfBranch = 64, kBuckets = 1024;
inline constexpr size_t kSegmentBytes = 2, kBucketBytes = 2;
// No element has this bucket. A part with it is the head alone.
inline constexpr size_t kHeadBucket = 0xFFFF;

// If copies gave one key different types at the same time, the later one in this list is shown.
enum class Kind : uint8_t { None, String, Hash, Set, SortedSet };

Bytes segment_id(size_t segment);
Bytes key_id(uint16_t database, std::string_view key);
Bytes bucket_id(const Bytes& key, size_t bucket);
Bytes cell_id(const Bytes& key, Kind kind, std::string_view element);

// An id, or a prefix of one that has the whole key. These fail a CHECK if it is too short.
size_t segment_of(const Bytes& id);
uint16_t database_of(const Bytes& id);
Bytes key_of(const Bytes& id);       // its id
Bytes user_key_of(const Bytes& id);  // as clients name it
Bytes bucket_of(const Bytes& cell);  // its id
Kind kind_of(const Bytes& cell);     // Kind::String for a head
Bytes element_of(const Bytes& cell);

// A set of segments.
class Mask {
public:
    Mask() = default;
    // Segments that the bytes lack are not in it.
    explicit Mask(const Bytes& bytes);
    template <typename Test>
    static Mask of(Test test) {
        Mask mask;
        for (size_t segment = 0; segment < kSegments; ++segment)
            if (test(segment)) mask.add(segment);
        return mask;
    }

    void add(size_t segment) { bits_[segment / 8] |= static_cast<uint8_t>(1 << segment % 8); }
    bool has(size_t segment) const {
        return segment < kSegments && (bits_[segment / 8] >> segment % 8 & 1) != 0;
    }
    bool empty() const { return bits_ == decltype(bits_){}; }
    Bytes bytes() const;

private:
    std::array<uint8_t, kSegments / 8> bits_{};
};

}  // namespace asterias::ap
