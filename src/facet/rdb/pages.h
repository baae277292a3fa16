// facet/rdb/pages.h: the position within a value that is written in several steps.
#pragma once

#include "core/store/run.h"
#include "wire/members.h"
#include "wire/rdb/format.h"

namespace asterias::kv {

struct ValuePlace {
    // A collection has only Start, Elements and End. The other parts are those of a stream.
    enum class Part : uint8_t {
        Start,
        Elements,
        Nodes,
        Group,
        Pending,
        Consumer,
        Returned,
        Owned,
        End
    };
    Part part = Part::Start;
    uint64_t count = 0;   // the elements that are written, or the nodes that are counted
    uint64_t cursor = 0;  // of a scan
    uint64_t page = 1;    // the number of elements that the next scan asks for
    uint64_t id_ms = 0, id_sequence = 0;  // the first id that is not written yet
    std::string group{}, consumer{};      // no smaller names are left to write
    WIRE_FIELDS(part, count, cursor, page, id_ms, id_sequence, group, consumer)
};

// One step writes about so many bytes.
inline constexpr size_t kRdbPageBytes = 128 * 1024;

// Writes the next part of the stream at the first key of the run, and moves `place`. The key and
// its encoding are written already.
void write_stream_page(Run& run, ValuePlace& place, wire::Writer& out);

}  // namespace asterias::kv
