// facet/topic/joining.h: appends the batches of one command. Tiny batches for one partition are
// stored as one batch, because each stored batch costs two records of the engine on every replica.
// Only uncompressed batches without a producer ID are joined, so consumers see the same records.
#pragma once

#include "facet/topic/log.h"

namespace asterias::topic {

// Requires: `batches` has one batch of a producer for each item of the request.
Positions append_all(Logs& logs, const Appended& request, std::span<const Bytes> batches);

}  // namespace asterias::topic
