// core/store/indexes/deadlines.h: the keys of a group in the order of their deadlines, so that the
// next one is one seek away. Replicas write an entry with each record that has a deadline (apply.cc
// of service/replica). A command that replaces or deletes a record and knows its deadline deletes
// the entry with it. Otherwise the entry is stale: it names a key whose record is gone or has
// another deadline, and goes when its own time comes.
//
//     key = {'x'}{group u64}{deadline u64 ms}{kind u8}{database u16}{user key}, value empty
#pragma once

#include <optional>

#include "core/store/record.h"

namespace asterias::kv {

// `data_key` is the key of the record, as record.h has it.
Bytes deadline_key(GroupId group, int64_t at_ms, const Bytes& data_key);
// What all entries of the group before that time are below.
Bytes deadlines_from(GroupId group, int64_t at_ms);

struct Deadline {
    int64_t at_ms = 0;
    Bytes data_key;
};
// nullopt: an entry of a kind that this version does not know.
std::optional<Deadline> decode_deadline(const Bytes& entry, KeyspaceId keyspace);

}  // namespace asterias::kv
