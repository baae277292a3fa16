// service/replica/leader/deadline_index.h: keeps the index by deadline
// (core/store/indexes/deadlines.h) free of entries that have lost their meaning.
#pragma once

#include "service/replica/cache/overlay.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

// A record that is replaced or deleted takes its entry in the index along, where its deadline is
// known: from the records that the command read, or from memory. Appends these deletions.
void forget_deadlines(Group& group, Overlay& overlay, const std::vector<Bytes>& keys,
                      const std::vector<const kv::Record*>& records,
                      std::vector<kv::Write>& writes);

}  // namespace asterias::replica
