// facet/topic/producers.h: what producers do to a partition.
// 1. The batches of an epoch are stored in the order of their sequence numbers, without a gap and
//    once. So a batch that overtakes a refused one is refused too, even the first of a producer.
// 2. A transactional batch is stored only between the Open and the End of its transaction.
// 3. The state of a producer changes in the command that stores its batch.
#pragma once

#include "facet/topic/limits.def"
#include "facet/topic/log.h"

namespace asterias::topic {

inline constexpr size_t kRememberedBatches = 5;

// Requires: records::validate() has accepted the batch. `may_overtake` is that of Append.
Position append(Log& log, const Bytes& batch, bool has_keyless, bool may_overtake);
Refusal open_transaction(Log& log, const Open& open);
void end_transaction(Log& log, const End& end);

// One step of forgetting the producers that have been silent. Returns when the next step is due.
int64_t forget_producers(Log& log);
// Rings kSilenceBell for the first open transactions. Returns when that is due again.
int64_t report_silences(Log& log);

}  // namespace asterias::topic
