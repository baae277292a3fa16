// facet/topic/admission.h: applies the settings of a topic to a batch that a producer has sent.
#pragma once

#include <expected>

#include "facet/topic/log.h"

namespace asterias::topic {

// Returns the batch with the codec of the topic, or else the position with the refusal.
// Requires: records::validate() has accepted the batch.
std::expected<Bytes, Position> admit(const Log& log, const Bytes& batch, bool has_keyless);

}  // namespace asterias::topic
