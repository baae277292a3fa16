// edge/kafka/records/formats.h: what each version of Produce and Fetch may carry, and how a refused
// batch is explained.
#pragma once

#include "edge/kafka/records/slots.h"

namespace asterias::edge_kafka {

// Earlier versions of Fetch return message sets instead of record batches.
inline constexpr int16_t kFirstFetchOfBatches = 4;

// Validates the data that a producer has sent for one partition, and converts old formats.
// Errors: as for records::validate().
Result<records::Valid> accept_batch(const Exchange& exchange, const Bytes& data);
// Names the bad records of refused batches, and replaces error codes that the client's version
// lacks. `response` has one partition for each slot.
void explain_refusals(const Exchange& exchange, const Slots& slots,
                      kafka::produce::Response& response);

// Advances each slot of a fetch whose batches would convert to no message, such as the marker of a
// transaction. Returns true if a slot has advanced, so that the fetch must read again.
bool skip_to_messages(Slots& slots);
// Converts the fetched batches to message sets within the limits, and returns their total size.
size_t convert_to_messages(int16_t version, Slots& slots, size_t bytes_max);

}  // namespace asterias::edge_kafka
