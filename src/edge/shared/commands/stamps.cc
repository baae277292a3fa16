#include "edge/shared/commands/stamps.h"

#include "core/store/arguments.h"
#include "edge/shared/limits.def"

namespace asterias::edge {
namespace {

constexpr int kCounterBits = 12;

std::string hex_digits(uint64_t number, size_t count) {
    std::string digits(count, '0');
    for (size_t i = count; i-- > 0; number >>= 4)
        digits[i] = "0123456789abcdef"[number & 15];
    return digits;
}

}  // namespace

uint64_t Stamps::wall() const { return static_cast<uint64_t>(shard_.clock().wall().micros); }

kv::Reply Stamps::stamp_after(std::string_view given) {
    int64_t after = 0;
    if (!kv::parse_integer(given, after) || after < 0)
        return kv::Reply::error("ERR this is no stamp that ASTERIAS.TIME has returned");
    // Without this limit, one wrong timestamp would push the node's hybrid clock ahead for good.
    if (static_cast<uint64_t>(after) >> kCounterBits > wall() + kStampAheadSecondsMax * 1'000'000)
        return kv::Reply::error(
            "ERR the stamp is over 60 s ahead of this node (stamp-ahead-seconds-max)");
    last_stamp_ =
        std::max({wall() << kCounterBits, last_stamp_ + 1, static_cast<uint64_t>(after) + 1});
    return kv::Reply::bulk(Bytes::copy(std::to_string(last_stamp_)));
}

kv::Reply Stamps::unique_id() {
    last_id_ = std::max(wall() / 1000 << kCounterBits, last_id_ + 1);
    const uint64_t variant_and_chance = shard_.entropy().next() >> 2 | uint64_t{1} << 63;
    std::string id = hex_digits(last_id_ >> kCounterBits, 12) + '7' + hex_digits(last_id_, 3) +
                     hex_digits(variant_and_chance, 16);
    for (const size_t at : {8, 13, 18, 23})
        id.insert(at, 1, '-');
    return kv::Reply::bulk(Bytes::copy(id));
}

}  // namespace asterias::edge
