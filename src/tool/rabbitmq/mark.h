// tool/rabbitmq/mark.h: what the cluster remembers of the last batch of a queue, so that a resumed
// import does not store that batch again (docs/internals/adr/0078-import-from-rabbitmq.md).
//
// A message has no identity in RabbitMQ, and two messages may have the same bytes. So the bytes
// alone cannot show that a message is stored already. The last message of a batch is its witness:
// 1. The import acknowledges the witness only after it has cleared the mark. So while the mark
//    exists, the witness is in RabbitMQ, and it comes back before any later message like it.
// 2. One acknowledgement covers the other messages, so they come back together or not at all.
// 3. A batch whose messages all have a message ID needs no witness.
// 4. The witness may expire or go to a consumer while no import runs. So a witness that comes back
//    alone proves nothing, and neither does a batch in which the same bytes occur twice.
// Threading: pure functions.
#pragma once

#include <span>

#include "tool/rabbitmq/connection.h"
#include "wire/members.h"

namespace asterias::app::from_rabbitmq {

struct Mark {
    uint64_t run = 0, number = 0;          // these two make each mark unique
    std::vector<uint64_t> fingerprints{};  // of the batch, in its order; empty for a cleared mark

    WIRE_FIELDS(run, number, fingerprints)
};

// The result is the same for each delivery of one message.
uint64_t fingerprint_of(const queue::Imported& message);
bool has_message_id(const queue::Imported& message);

// Returns for each delivery from the head of the queue whether it is stored already. In doubt, the
// answer is false.
std::vector<bool> stored_already(std::span<const Delivery> deliveries, const Mark& mark);

}  // namespace asterias::app::from_rabbitmq
