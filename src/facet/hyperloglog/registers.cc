#include "facet/hyperloglog/registers.h"

#include <bit>
#include <cmath>
#include <numbers>
#include <utility>

namespace asterias::kv::hll {
namespace {

constexpr unsigned kRankBits = 64 - kIndexBits;

uint64_t little_endian(std::string_view bytes) {
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.size(); ++i)
        number |= uint64_t{static_cast<uint8_t>(bytes[i])} << (8 * i);
    return number;
}

// Appleby's MurmurHash64A, with the seed that Redis uses.
uint64_t murmur(std::string_view bytes) {
    constexpr uint64_t kSeed = 0xADC83B19, kFactor = 0xC6A4A7935BD1E995;
    const auto folded = [](uint64_t number) { return number ^ number >> 47; };
    uint64_t hash = kSeed ^ bytes.size() * kFactor;
    for (; bytes.size() >= 8; bytes.remove_prefix(8))
        hash = (hash ^ folded(little_endian(bytes.substr(0, 8)) * kFactor) * kFactor) * kFactor;
    if (!bytes.empty()) hash = (hash ^ little_endian(bytes)) * kFactor;
    return folded(folded(hash) * kFactor);
}

// Ertl's correction for the share of registers that are empty. Requires: share < 1.
double sigma(double share) {
    double sum = share, before = -1;
    for (double weight = 1; sum != before; weight *= 2) {
        share *= share;
        before = std::exchange(sum, sum + share * weight);
    }
    return sum;
}

// Ertl's correction for the share of registers that do not have the highest rank.
double tau(double share) {
    if (share == 0 || share == 1) return 0;
    double sum = 1 - share, before = -1;
    for (double weight = 0.5; sum != before; weight /= 2) {
        share = std::sqrt(share);
        before = std::exchange(sum, sum - (1 - share) * (1 - share) * weight);
    }
    return sum / 3;
}

}  // namespace

Observation observe(std::string_view element) {
    const uint64_t hash = murmur(element);
    const int zeros = std::countr_zero(hash >> kIndexBits | uint64_t{1} << kRankBits);
    return {hash % kRegisters, static_cast<uint8_t>(zeros + 1)};
}

// Ertl's improved raw estimator (algorithm 6).
int64_t estimate(const Registers& registers) {
    std::array<uint32_t, kRankMost + 1> with_rank{};
    for (const uint8_t rank : registers)
        ++with_rank[rank];
    if (with_rank[0] == kRegisters) return 0;
    constexpr double kAll = kRegisters, kAlpha = 0.5 / std::numbers::ln2;
    double sum = kAll * tau((kAll - with_rank[kRankBits + 1]) / kAll);
    for (size_t rank = kRankBits; rank > 0; --rank)
        sum = (sum + with_rank[rank]) / 2;
    sum += kAll * sigma(with_rank[0] / kAll);
    // Only forged registers give a count that no integer holds.
    constexpr double kScale = kAlpha * kAll * kAll, kCountEnd = 0x1p63;
    return sum > 0 && kScale / sum < kCountEnd ? std::llround(kScale / sum) : INT64_MAX;
}

}  // namespace asterias::kv::hll
