// service/ap/backup.h: the cells of a ring as the items of a backup, and back
// (docs/internals/formats/backup.md). Neither direction keeps any state in the node.
//
// 1. A page has each cell as all copies that can be reached have it together, hints included. It
//    is refused unless an owner of every segment is among these copies.
// 2. Tombstones and expired keys are left out. A key comes before its elements, on each page.
// 3. A load is acknowledged when all holders have merged it, and may be repeated.
// Threading: one shard. The references outlive the tasks.
#pragma once

#include "service/ap/exchange.h"

namespace asterias::ap {

// Replies as kv::ViewStep::Read, with the log index 0, and then the nodes that were not asked.
port::Task<kv::Reply> read_for_backup(Links& links, PlacementPtr placement, Bytes cursor,
                                      int64_t now_ms, Instant deadline);
// `encoded` begins with a key. Replies OK, or an error.
port::Task<kv::Reply> load_from_backup(Exchange& exchange, PlacementPtr placement, Bytes encoded,
                                       int64_t now_ms, Instant deadline);

}  // namespace asterias::ap
