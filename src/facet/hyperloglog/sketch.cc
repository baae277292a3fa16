#include "facet/hyperloglog/sketch.h"

#include <algorithm>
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

constexpr std::string_view kMagic = "HYLL";
constexpr size_t kEncodingAt = 4, kCountAt = 8, kStaleAt = 15;
constexpr char kDense = 0, kSparse = 1;
constexpr uint8_t kStale = 0x80;
constexpr uint8_t kSparseRankMost = 32;
constexpr size_t kShortEmptyMost = 64, kRankedMost = 4;  // lengths of runs

// Neighbouring registers with one rank.
struct Stretch {
    uint8_t rank = 0;
    size_t length = 0;
    size_t bytes = 0;  // that it takes in the body, or 0 if the body has ended
};

Stretch stretch_at(std::string_view text, size_t at) {
    if (at >= text.size()) return {};
    const size_t first = static_cast<uint8_t>(text[at]);
    if (first & 0x80) return {static_cast<uint8_t>((first >> 2 & 31) + 1), (first & 3) + 1, 1};
    if (!(first & 0x40)) return {0, first + 1, 1};
    if (at + 1 == text.size()) return {};
    return {0, ((first & 63) << 8 | static_cast<uint8_t>(text[at + 1])) + 1, 2};
}

// Nothing, if the length is 0.
std::string encoded(uint8_t rank, size_t length) {
    if (length == 0) return {};
    const size_t less = length - 1;
    if (rank) return {static_cast<char>(0x80 | (rank - 1u) << 2 | less)};
    if (length <= kShortEmptyMost) return {static_cast<char>(less)};
    return {static_cast<char>(0x40 | less >> 8), static_cast<char>(less)};
}

// Four registers share three bytes.
size_t group_at(size_t index) { return kHeadBytes + index / 4 * 3; }

uint32_t group_of(std::string_view text, size_t index) {
    const auto byte = [&](size_t i) -> uint32_t {
        return static_cast<uint8_t>(text[group_at(index) + i]);
    };
    return byte(0) | byte(1) << 8 | byte(2) << 16;
}

uint8_t rank_in(uint32_t group, size_t index) { return group >> (index % 4 * 6) & kRankMost; }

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

Sketch::Sketch() : text_(kMagic) {
    text_.resize(kHeadBytes);
    text_[kEncodingAt] = kSparse;
    text_ += encoded(0, kRegisters);
}

std::optional<Sketch> Sketch::open(std::string_view text) {
    if (text.size() < kHeadBytes || !text.starts_with(kMagic)) return std::nullopt;
    const char encoding = text[kEncodingAt];
    if (encoding == kSparse || (encoding == kDense && text.size() == kDenseBytes))
        return Sketch(text);
    return std::nullopt;
}

bool Sketch::is_dense() const { return text_[kEncodingAt] == kDense; }

std::optional<int64_t> Sketch::stored_count() const {
    if (static_cast<uint8_t>(text_[kStaleAt]) & kStale) return std::nullopt;
    int64_t count = 0;
    for (size_t at = kStaleAt; at >= kCountAt; --at)
        count = count << 8 | static_cast<uint8_t>(text_[at]);
    return count;
}

void Sketch::forget_count() { text_[kStaleAt] = static_cast<char>(text_[kStaleAt] | kStale); }

Sketch::Change Sketch::raise(Observation seen) {
    return is_dense() ? raise_dense(seen) : raise_sparse(seen);
}

Sketch::Change Sketch::raise_dense(Observation seen) {
    uint32_t group = group_of(text_, seen.index);
    const uint8_t old = rank_in(group, seen.index);
    if (old >= seen.rank) return Change::None;
    group += static_cast<uint32_t>(seen.rank - old) << (seen.index % 4 * 6);
    for (size_t i = 0; i < 3; ++i)
        text_[group_at(seen.index) + i] = static_cast<char>(group >> (8 * i));
    return Change::Raised;
}

Sketch::Change Sketch::raise_sparse(Observation seen) {
    const auto as_dense = [&] { return make_dense() ? raise_dense(seen) : Change::Damaged; };
    if (seen.rank > kSparseRankMost) return as_dense();
    size_t at = kHeadBytes, previous_at = at, before = seen.index;
    Stretch found = stretch_at(text_, at);
    for (; found.bytes && before >= found.length; found = stretch_at(text_, at)) {
        before -= found.length;
        previous_at = at;
        at += found.bytes;
    }
    if (!found.bytes) return Change::Damaged;
    if (found.rank >= seen.rank) return Change::None;
    const std::string parts = encoded(found.rank, before) + encoded(seen.rank, 1) +
                              encoded(found.rank, found.length - before - 1);
    if (parts.size() > found.bytes && text_.size() + parts.size() - found.bytes > kSparseBytesMax)
        return as_dense();
    text_.replace(at, found.bytes, parts);
    join_runs(previous_at);
    return Change::Raised;
}

// Five steps cover the run before a change, the three parts of the change, and the run behind it.
void Sketch::join_runs(size_t at) {
    for (int step = 0; step < 5; ++step) {
        const Stretch first = stretch_at(text_, at), second = stretch_at(text_, at + first.bytes);
        const size_t length = first.length + second.length;
        if (first.rank && first.rank == second.rank && length <= kRankedMost)
            text_.replace(at, 2, encoded(first.rank, length));
        else
            at += first.bytes;
    }
}

bool Sketch::merge_into(Registers& registers) const {
    if (is_dense()) {
        for (size_t first = 0; first < kRegisters; first += 4) {
            const uint32_t group = group_of(text_, first);
            for (size_t i = first; i < first + 4; ++i)
                registers[i] = std::max(registers[i], rank_in(group, i));
        }
        return true;
    }
    size_t index = 0;
    for (size_t at = kHeadBytes; at < text_.size();) {
        const Stretch next = stretch_at(text_, at);
        if (!next.bytes || next.length > kRegisters - index) return false;
        for (size_t i = index; next.rank && i < index + next.length; ++i)
            registers[i] = std::max(registers[i], next.rank);
        index += next.length;
        at += next.bytes;
    }
    return index == kRegisters;
}

bool Sketch::make_dense() {
    if (is_dense()) return true;
    Registers registers{};
    if (!merge_into(registers)) return false;
    text_.resize(kHeadBytes);
    text_.resize(kDenseBytes);
    text_[kEncodingAt] = kDense;
    for (size_t index = 0; index < kRegisters; ++index)
        if (registers[index]) raise_dense({index, registers[index]});
    return true;
}

std::string Sketch::described() const {
    std::string shown;
    size_t at = kHeadBytes;
    for (Stretch next = stretch_at(text_, at); next.bytes; next = stretch_at(text_, at)) {
        if (!shown.empty()) shown += ' ';
        if (next.rank)
            shown += "v:" + std::to_string(next.rank) + ",";
        else
            shown += next.bytes == 1 ? "z:" : "Z:";
        shown += std::to_string(next.length);
        at += next.bytes;
    }
    return shown;
}

}  // namespace asterias::kv::hll
