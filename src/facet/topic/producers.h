// facet/topic/producers.h: idempotent and transactional writes to a partition.
// 1. The batches of an epoch are stored once each, in sequence order and without gaps. So a batch
//    that overtakes a refused batch is refused too, even if it is the producer's first to arrive.
// 2. A transactional batch is stored only between the Open and the End of its transaction.
// 3. The state of a producer changes in the command that stores its batch.
#pragma once

#include "facet/topic/limits.def"
#include "facet/topic/log.h"

namespace asterias::topic {

inline constexpr size_t kRememberedBatches = 5;

// Requires: records::validate() has accepted the batch. See Append for `may_overtake`.
Position append(Log& log, const Bytes& batch, bool has_keyless, bool may_overtake);
Refusal open_transaction(Log& log, const Open& open);
void end_transaction(Log& log, const End& end);

// Deletes the state of some idle producers. Returns the time at which to call it again.
int64_t forget_producers(Log& log);
// Asks for a check that the oldest open transactions still exist. Returns when to call it again.
int64_t report_silences(Log& log);

}  // namespace asterias::topic
