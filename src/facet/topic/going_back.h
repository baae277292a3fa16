// facet/topic/going_back.h: adjusts partitions after a restore or a recovery has rolled their group
// back. Clients may have seen records and transactions that are now lost.
// 1. No offset is assigned twice, since a consumer that keeps its position would skip new records.
//    So StoreHead::jumped grows, and the next batch of each partition skips offsets.
// 2. A restore sets StoreHead::floor from the clock, which advances faster than any partition. So
//    the floor exceeds the offsets of all earlier restores, whichever backups they loaded. A
//    recovery writes nothing, so Store derives the offset jump from the jump of the log index.
// 3. After a restore, a transaction that was open accepts no more batches. A new batch may belong
//    to a later transaction of the producer, and the saved one may have been committed.
// Threading: pure functions.
#pragma once

#include "core/store/items.h"
#include "core/store/record.h"
#include "facet/topic/records.h"

namespace asterias::topic {

inline constexpr int64_t kOffsetJump = 1'000'000'000;

// Converts an item from the backup of a log group into the item that a restore loads. An item that
// cannot be decoded is returned unchanged.
kv::Item restored(kv::Item item, int64_t now_ms);
// `stored` is the version of the record that holds `head`, and `now` is the command's revision.
void follow_recoveries(StoreHead& head, kv::Revision stored, kv::Revision now);

}  // namespace asterias::topic
