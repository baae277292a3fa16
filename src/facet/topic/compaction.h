// facet/topic/compaction.h: removes the records of a partition whose keys have later records.
// 1. Compaction reads each stable record once. It keeps the last offset of every key in the store,
//    and marks the record that a later one replaces. So its cost follows what is appended.
// 2. A sweep rewrites the batches with marked records, in the order of their offsets. Nothing is
//    marked during a sweep, so a tombstone never goes before the value that it deletes.
// 3. A tombstone stays for Policy::tombstone_ms after the last earlier record of its key has gone.
// 4. Aborted records replace nothing. They and the markers go when they are read.
// 5. The last batch before the stable offset always stays, so that a consumer can reach that offset
//    and the end.
// 6. A batch is opened once to be read and once in a sweep, however many steps its records take.
#pragma once

#include "facet/topic/log.h"

namespace asterias::topic {

// A record is read when it has this age.
int64_t compaction_lag_ms(const Policy& policy);

// One step. Returns when the next one is due, unless something is appended.
int64_t compact(Log& log);

}  // namespace asterias::topic
