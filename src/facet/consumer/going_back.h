// facet/consumer/going_back.h: what becomes of producers and members when @consumers has gone back
// in time, by a restore or a recovery. Their clients may have seen later states, so no request of
// theirs may succeed on the earlier one.
// 1. Each transactional ID gets kRetiredEpoch, which no client has. So its producer is fenced, its
//    open transaction can only be aborted, and its next producer gets a new ID.
// 2. A restore does that as it loads the records. It also ends all timers, which aborts the open
//    transactions and removes the members, and it moves the generations of groups far ahead.
//    Members of the consumer protocol have epochs of their own, so it marks them as having left.
// 3. A recovery writes nothing, so Store derives it from the jump of the log's index.
// 4. Both set Head::resumed_ms, from which retention counts anew and the change log jumps ahead.
// Threading: pure functions.
#pragma once

#include "core/store/items.h"
#include "facet/consumer/records.h"

namespace asterias::consumer {

// The epoch above this one is for the markers that fence it.
inline constexpr int16_t kRetiredEpoch = INT16_MAX - 1;

void retire(TransactionRecord& record);
// Returns an item of a backup of @consumers as a restore loads it. An item that cannot be decoded
// stays as it is.
kv::Item restored(kv::Item item, int64_t age_ms, int64_t now_ms);

}  // namespace asterias::consumer
