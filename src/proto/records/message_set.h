// proto/records/message_set.h: the formats 0 and 1 of Kafka before 0.11. Partitions store only
// batches of format 2, so the port converts what old clients send and fetch.
// 1. A message set is a row of messages. Each has an offset, a length, a CRC-32, its format, its
//    attributes, a timestamp (only in format 1), a key and a value.
// 2. The value of a compressed message is another message set, which is not compressed.
// Threading: pure functions.
// Reference: "Old Message Format" in the documentation of Apache Kafka 3.
#pragma once

#include "proto/records/batch.h"

namespace asterias::records {

bool is_message_set(std::string_view bytes);

// Returns one batch with all messages, and with the codec of the first message. Messages of format
// 0 get kNoTime. Errors: as for validate().
Result<Valid> from_message_set(const Bytes& bytes);

struct Conversion {
    int8_t format = 1;
    int64_t from = 0;      // records before this offset are left out
    size_t bytes_max = 0;  // the first message may exceed this size
};
struct Converted {
    Bytes messages{};
    size_t inflated_bytes = 0;  // the size of the batches that were decoded, a measure of the cost
};
// Converts fetched batches to uncompressed messages. The old formats have no headers and no markers
// of transactions, so these are left out. Errors: as for validate().
Result<Converted> to_message_set(const Bytes& batches, const Conversion& conversion);
// If to_message_set() would find no message from this offset on, this returns the offset after the
// batches. An old consumer cannot get past such batches by itself.
std::optional<int64_t> end_without_messages(const Bytes& batches, int64_t from);

}  // namespace asterias::records
