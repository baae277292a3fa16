// facet/topic/going_back.h: what becomes of partitions when their group has gone back in time, by
// a restore or a recovery. Clients may have seen records and transactions that are lost.
// 1. No offset is given twice, or a consumer that keeps its position would skip new records. So
//    StoreHead::jumped grows, and the next batch of each partition skips offsets.
// 2. A restore sets StoreHead::floor by the clock, which runs faster than any partition grows. So
//    it passes the offsets of all earlier restores, whichever backups they loaded. A recovery
//    writes nothing, so Store derives its jump from that of the log's index.
// 3. After a restore, a transaction that was open takes no further batch. That batch may be of a
//    later transaction of its producer, and the saved one may have been committed.
// Threading: pure functions.
#pragma once

#include "core/store/items.h"
#include "core/store/record.h"
#include "facet/topic/records.h"

namespace asterias::topic {

inline constexpr int64_t kOffsetJump = 1'000'000'000;

// Returns an item of a backup of a group of logs as a restore loads it. An item that cannot be
// decoded stays as it is.
kv::Item restored(kv::Item item, int64_t now_ms);
// `stored` is the version of the head's record, and `now` the revision of the command.
void follow_recoveries(StoreHead& head, kv::Revision stored, kv::Revision now);

}  // namespace asterias::topic
