// facet/hyperloglog/registers.h: the arithmetic of a HyperLogLog. The hash of an element chooses a
// register and a rank, and each register keeps the highest rank that it has seen. The hash and the
// estimate are those that Redis uses, so the same elements give the same count.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace asterias::kv::hll {

inline constexpr unsigned kIndexBits = 14;
inline constexpr size_t kRegisters = size_t{1} << kIndexBits;
inline constexpr uint8_t kRankMost = 63;  // that a register can hold; a hash gives at most 51

using Registers = std::array<uint8_t, kRegisters>;

struct Observation {
    size_t index = 0;  // of a register
    uint8_t rank = 0;
};
Observation observe(std::string_view element);

// Requires: no register exceeds kRankMost.
int64_t estimate(const Registers& registers);

}  // namespace asterias::kv::hll
