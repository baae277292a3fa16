// core/collection/type_operations.h: what a data type does for commands on any key, and for the
// leader. Each type defines one of these in its folder (facet/types/types.def).
#pragma once

#include "core/collection/rank_index.h"
#include "wire/rdb/dump.h"

namespace asterias::kv {

// The functions that take a Run work on the value at its first key, whose live record they get.
struct TypeOperations {
    // How Redis would hold the value: the answer to OBJECT ENCODING.
    std::string_view (*encoding)(const Record& record);
    // The bytes of the records beside that of the key. Requires: the value is spread.
    uint64_t (*element_bytes)(Run& run, const Record& record);

    // For DUMP and RESTORE.
    rdb::Type dumped_as;
    void (*visit)(Run& run, const Record& record, const rdb::Visitor& visitor);
    // Fills an empty collection, and fails if an element occurs twice. Null for strings.
    Result<> (*fill)(Run& run, const rdb::Dump& dump) = nullptr;

    // Required if the row has `is_due`. The due time of the record has passed. The evaluation
    // calls this before any command sees the key, and the leader sends a command if no client does.
    void (*on_due)(Run& run) = nullptr;
    // Where the elements of the value's RankIndex lie, if it has one. Requires: the value is
    // spread.
    std::optional<RankIndex::Bounds> (*bounds)(const Record& record) = nullptr;
};

// The bytes of a spread collection's records in one space. If the collection is very large, this
// reads the first records, and counts each further one as their median. `apart` gives the bytes
// that belong to a record and lie elsewhere.
uint64_t sampled_bytes(Run& run, const Record& record, Space space,
                       uint64_t (*apart)(const Bytes& value) = nullptr);
// The sum of that for Space::Elements and Space::Order.
uint64_t member_bytes(Run& run, const Record& record);

}  // namespace asterias::kv
