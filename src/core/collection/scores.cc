#include "core/collection/scores.h"

#include <bit>
#include <cmath>

#include "base/check.h"

namespace asterias::kv {
namespace {

constexpr uint64_t kSign = uint64_t{1} << 63;

// -0 and 0 are the same score, so both have the bits of 0.
uint64_t bits_of(double score) { return std::bit_cast<uint64_t>(score + 0.0); }

}  // namespace

Bytes value_of(double score) {
    wire::Writer out(kScoreBytes);
    out.u64(bits_of(score));
    return out.take();
}

uint64_t sortable(double score) {
    const uint64_t bits = bits_of(score);
    return bits & kSign ? ~bits : bits | kSign;
}

double from_sortable(uint64_t bits) {
    return std::bit_cast<double>(bits & kSign ? bits & ~kSign : ~bits);
}

double score_of(const Bytes& value) {
    double score = 0;
    if (value.size() >= sizeof score) std::memcpy(&score, value.data(), sizeof score);
    CHECK(!std::isnan(score), "scores can be sorted");
    return score;
}

Bytes position(double score, std::string_view member) {
    BytesBuilder out(kScoreBytes + member.size());
    append_big_endian(out, sortable(score), kScoreBytes);
    out.append(member);
    return out.take();
}

bool is_ordered(Collection& set, std::string_view name, const Bytes& value) {
    const Bytes key = set.key(Space::Order, position(score_of(value), name).view());
    return set.elements().get(key).has_value();
}

}  // namespace asterias::kv
