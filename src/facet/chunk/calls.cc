#include "facet/chunk/calls.h"

#include "base/checksum/crc32c.h"
#include "base/hash.h"
#include "core/store/command.h"

namespace asterias::chunk {
namespace {

// The checksum also covers the chunk's address, to detect a chunk stored under a wrong key.
uint32_t checksum_of(ChunkAddress place, std::string_view content) {
    return crc32c(content, crc32c(members::encode(place).view()));
}

}  // namespace

size_t group_number(ChunkAddress place) {
    const uint64_t start = stable_hash(members::encode(ChunkAddress{place.blob}).view());
    return place.groups.first + (start + place.index) % place.groups.count;
}

Bytes seal(ChunkAddress place, BytesBuilder content) {
    const uint32_t checksum = checksum_of(place, content.view());
    for (size_t i = 0; i < kChecksumBytes; ++i)
        content.push_back(static_cast<uint8_t>(checksum >> (8 * i)));
    return content.take();
}

std::optional<Bytes> unseal(ChunkAddress place, const Bytes& stored) {
    if (stored.size() < kChecksumBytes) return std::nullopt;
    Bytes content = stored.slice(0, stored.size() - kChecksumBytes);
    uint32_t checksum = 0;
    for (size_t i = 0; i < kChecksumBytes; ++i)
        checksum |= uint32_t{stored[content.size() + i]} << (8 * i);
    if (checksum != checksum_of(place, content.view())) return std::nullopt;
    return content;
}

kv::Command put(ChunkAddress place, Bytes stored) {
    kv::Command command = kv::typed_call(group(group_number(place)), Call::Put, place);
    command.values.push_back(std::move(stored));
    return command;
}

// A large part is read as the whole chunk, whose checksum the gateway can then verify.
kv::Command get(ChunkAddress place, ByteRange part) {
    const bool is_small = part.bytes <= kChunkBytes / 2;
    return kv::typed_call(group(group_number(place)), Call::Get,
                          Wanted{place.blob, place.index, part.offset, is_small ? part.bytes : 0});
}

// The reply is the chunk in its stored form, nil, or a list of the content's size and the part.
std::optional<Bytes> content_in(const kv::Reply& reply, ChunkAddress place, size_t chunk_bytes,
                                ByteRange part) {
    if (reply.items.size() == 2 && std::cmp_equal(reply.items[0].integer, chunk_bytes) &&
        reply.items[1].text.size() == part.bytes)
        return reply.items[1].text;
    const auto content = unseal(place, reply.text);
    if (!content || content->size() != chunk_bytes) return std::nullopt;
    return part.of(*content);
}

kv::Command drop(size_t number, const Drop& drop) {
    return kv::typed_call(group(number), Call::Drop, drop);
}

kv::Command weigh(ChunkAddress place) {
    return kv::typed_call(group(group_number(place)), Call::Measure, place);
}

kv::Command measure(size_t number) {
    return kv::facet_call(group(number), std::to_underlying(Call::Measure), {Bytes()});
}

}  // namespace asterias::chunk
