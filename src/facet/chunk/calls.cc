#include "facet/chunk/calls.h"

#include "base/crc32c.h"
#include "base/hash.h"
#include "facet/chunk/inventory.h"

namespace asterias::chunk {
namespace {

static_assert(group(kGroups - 1) == kv::Facet::Chunks8);
static_assert(kv::row_of(kv::Facet::Chunks8).revoke_call == std::to_underlying(Call::Timer));

// With the place in it, the checksum also finds a chunk that is stored under a wrong key.
uint32_t checksum_of(Place place, std::string_view content) {
    return crc32c(content, crc32c(members::encode(place).view()));
}

kv::Command call_of(size_t number, Call call, std::vector<Bytes> values) {
    return kv::facet_call(group(number), std::to_underlying(call), std::move(values));
}

}  // namespace

size_t group_number(Place place) {
    return (stable_hash(members::encode(Place{place.blob}).view()) + place.index) % kGroups;
}

Bytes seal(Place place, BytesBuilder content) {
    const uint32_t checksum = checksum_of(place, content.view());
    for (size_t i = 0; i < kChecksumBytes; ++i)
        content.push_back(static_cast<uint8_t>(checksum >> (8 * i)));
    return content.take();
}

std::optional<Bytes> unseal(Place place, const Bytes& stored) {
    if (stored.size() < kChecksumBytes) return std::nullopt;
    Bytes content = stored.slice(0, stored.size() - kChecksumBytes);
    uint32_t checksum = 0;
    for (size_t i = 0; i < kChecksumBytes; ++i)
        checksum |= uint32_t{stored[content.size() + i]} << (8 * i);
    if (checksum != checksum_of(place, content.view())) return std::nullopt;
    return content;
}

kv::Command put(Place place, Bytes stored) {
    return call_of(group_number(place), Call::Put, {members::encode(place), std::move(stored)});
}

kv::Command get(Place place) {
    return call_of(group_number(place), Call::Get, {members::encode(place)});
}

kv::Command drop(size_t number, const Drop& drop) {
    return call_of(number, Call::Drop, {members::encode(drop)});
}

kv::Command weigh(Place place) {
    return call_of(group_number(place), Call::Measure, {members::encode(place)});
}

kv::Command measure(size_t number) { return call_of(number, Call::Measure, {Bytes()}); }

}  // namespace asterias::chunk
