// facet/topic/producers.h: appends to a partition: idempotent and transactional writes, and the
// joining of tiny batches.
#pragma once

#include "facet/topic/limits.def"
#include "facet/topic/log.h"

namespace asterias::topic {

// Idempotent and transactional writes to a partition.
// 1. The batches of an epoch are stored once each, in sequence order and without gaps. So a batch
//    that overtakes a refused batch is refused too, even if it is the producer's first to arrive.
// 2. A transactional batch is stored only between the Open and the End of its transaction.
// 3. The state of a producer changes in the command that stores its batch.

inline constexpr size_t kRememberedBatches = 5;

// Requires: records::validate() has accepted the batch. See Append for `may_overtake`.
Position append(Log& log, const Bytes& batch, bool has_keyless, bool may_overtake);
Refusal open_transaction(Log& log, const Open& open);
void end_transaction(Log& log, const End& end);

// Deletes the state of some idle producers. Returns the time at which to call it again.
int64_t forget_producers(Log& log);
// Asks for a check that the oldest open transactions still exist. Returns when to call it again.
int64_t report_silences(Log& log);

// Appends the batches of one command. Tiny batches for one partition are stored as one batch,
// because each stored batch costs two records of the engine on every replica. Only uncompressed
// batches without a producer ID are joined, so consumers see the same records.

// Requires: `batches` has one batch of a producer for each item of the request.
Positions append_all(Logs& logs, const Appended& request, std::span<const Bytes> batches);

}  // namespace asterias::topic
