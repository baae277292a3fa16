// facet/hyperloglog/sketch.h: a HyperLogLog as a string in Redis' format.
//
//     {"HYLL"}{0: dense, 1: sparse}{3 unused bytes}{count u64 le; highest bit: it is stale}{body}
//
// A dense body has 6 bits for each register, the lowest bits first. A sparse body has runs of
// registers with one rank, each with its length less 1:
//
//     00llllll            empty registers
//     01llllll llllllll   empty registers
//     1rrrrrll            registers with the rank r + 1
//
// A change splits and joins runs where Redis does, so the same commands give the same body. Clients
// can write any bytes into the string, so nothing in it is trusted.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace asterias::kv::hll {

// The arithmetic of a HyperLogLog. The hash of an element chooses a register and a rank, and each
// register keeps the highest rank that it has seen. The hash and the estimate are those that Redis
// uses, so the same elements give the same count.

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

inline constexpr size_t kHeadBytes = 16;
inline constexpr size_t kDenseBytes = kHeadBytes + kRegisters * 6 / 8;
// A sparse sketch becomes dense instead of growing beyond this; Redis' default.
inline constexpr size_t kSparseBytesMax = 3000;
// A longer string is damaged, whatever it holds.
inline constexpr size_t kSketchBytesMost = kHeadBytes + 2 * kRegisters;

class Sketch {
public:
    enum class Change : uint8_t { None, Raised, Damaged };

    Sketch();  // empty and sparse
    // Returns nothing if the string is no HyperLogLog. A sparse body is checked when it is used.
    static std::optional<Sketch> open(std::string_view text);

    std::string_view text() const { return text_; }
    bool is_dense() const;
    std::optional<int64_t> stored_count() const;
    void forget_count();

    // Raises a register to the rank, if it is lower.
    Change raise(Observation seen);
    // These two return false if the body is damaged.
    // Raises each of the registers to the rank that it has here.
    bool merge_into(Registers& registers) const;
    bool make_dense();
    // The runs of a sparse body, as PFDEBUG DECODE shows them.
    std::string described() const;

private:
    explicit Sketch(std::string_view text) : text_(text) {}
    Change raise_dense(Observation seen);
    Change raise_sparse(Observation seen);
    void join_runs(size_t at);

    std::string text_;
};

}  // namespace asterias::kv::hll
