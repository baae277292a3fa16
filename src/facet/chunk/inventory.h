// facet/chunk/inventory.h: tells which chunks exist, without reading them. Threading: pure.
#pragma once

#include "core/store/items.h"
#include "facet/chunk/calls.h"

namespace asterias::chunk {

// The first byte of a key, after the prefix of the collection.
enum class Table : char { Chunk = 'c', Dropped = 'd', Size = 's' };

// The reply is the number of bytes that the group of this chunk has of the whole blob. A leader of
// version 0.2 answers as to measure().
kv::Command weigh(ChunkAddress place);

struct Present {
    ChunkAddress place;
    uint64_t bytes = 0;
};
// The chunk whose size this item of a backup of a group states, if any.
std::optional<Present> present_in(const kv::Item& item);

}  // namespace asterias::chunk
