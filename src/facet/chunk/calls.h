// facet/chunk/calls.h: all that gateways ask of the groups of chunks, @files.1 to @files.8
// (docs/internals/adr/0050-files.md). Doors use edge::Upload and edge::Download instead.
// 1. A blob is cut into chunks of kChunkBytes, of which only the last may be shorter.
// 2. A chunk is written once. A repeated Put changes nothing.
// 3. No chunk of a blob is accepted behind its Drop.
// Threading: pure functions.
#pragma once

#include "core/store/calls.h"

namespace asterias::chunk {

inline constexpr size_t kChunkBytes = 1024 * 1024;
inline constexpr size_t kChecksumBytes = 4;
inline constexpr size_t kGroups = 8;
inline constexpr size_t kDroppedMax = 256;  // blobs that one Drop names, and chunks that it deletes

enum class Call : int16_t {
#define ROWS_OF "facet/chunk/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

struct Place {
    uint64_t blob = 0, index = 0;
    WIRE_FIELDS(blob, index)
};

// Requires: number < kGroups.
constexpr kv::Facet group(size_t number) {
    return static_cast<kv::Facet>(static_cast<size_t>(kv::Facet::Chunks1) + number);
}
// The number of the group. Neighbouring chunks lie in neighbouring groups.
size_t group_number(Place place);
constexpr uint64_t chunks_in(uint64_t bytes) { return (bytes + kChunkBytes - 1) / kChunkBytes; }

// The stored form of a chunk is its content, and then a CRC-32C of its place and its content.
Bytes seal(Place place, BytesBuilder content);
// The content, or nothing if the checksum is wrong.
std::optional<Bytes> unseal(Place place, const Bytes& stored);

// The reply is OK, or nil if the blob takes no more chunks.
kv::Command put(Place place, Bytes stored);
// The reply is the stored form, or nil.
kv::Command get(Place place);

// The reply is the number of blobs, from the first on, that have no chunk left in the group.
struct Drop {
    std::vector<uint64_t> blobs{};
    uint64_t horizon = 0;  // no blob below it is open, or will ever be
    WIRE_FIELDS(blobs, horizon)
};
kv::Command drop(size_t number, const Drop& drop);

// The head of a group, which is the Bulk reply to measure().
struct Usage {
    uint64_t chunks = 0, bytes = 0;
    uint64_t horizon = 0;
    WIRE_FIELDS(chunks, bytes, horizon)
};
kv::Command measure(size_t number);

}  // namespace asterias::chunk
