// base/hash.h: a 64-bit hash of bytes that is the same in every build and version: engines hold it
// on disk (docs/internals/formats/record.md). Not for keys that an attacker chooses to collide.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

namespace asterias {

inline uint64_t stable_hash(std::string_view bytes) {
    constexpr uint64_t kFactor = 0x9E37'79B9'7F4A'7C15ull;
    uint64_t h = bytes.size() * kFactor;
    const auto mix = [&h](uint64_t word) {
        h = (h ^ word) * kFactor;
        h ^= h >> 32;
    };
    while (bytes.size() >= 8) {
        uint64_t word;
        std::memcpy(&word, bytes.data(), 8);
        mix(word);
        bytes.remove_prefix(8);
    }
    uint64_t rest = 0;
    if (!bytes.empty()) std::memcpy(&rest, bytes.data(), bytes.size());
    mix(rest);
    mix(h >> 29);
    return h;
}

}  // namespace asterias
