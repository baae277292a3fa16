// facet/queue/message.h: a message with its history. It is a single record, which moves as the
// message becomes delayed, ready, leased or claimed.
#pragma once

#include "facet/queue/limits.def"
#include "proto/amqp/table.h"
#include "wire/members.h"

namespace asterias::queue {

using members::decode;
using members::encode;

enum class Reason : uint8_t { Rejected, Expired, Overflowed, Exhausted };
// Returns RabbitMQ's name for the reason.
std::string_view name_of(Reason reason);

// How often a message has become a dead letter of one queue for one reason.
struct Death {
    Bytes queue;  // the queue's name without its virtual host
    Reason reason = Reason::Rejected;
    uint64_t count = 0;
    int64_t wall_ms = 0;              // when the message last became a dead letter
    Bytes exchange{}, routing_key{};  // how the message had been routed to the queue
    bool is_first = false;

    WIRE_FIELDS(queue, reason, count, wall_ms, exchange, routing_key, is_first)
};

struct Content {
    Bytes properties;  // encoded as in an AMQP header frame
    Bytes body;

    size_t bytes() const { return properties.size() + body.size(); }
    WIRE_FIELDS(properties, body)
};

// All times in a Message use the clock of Store::now().
struct Message {
    uint64_t id = 0;
    uint64_t queue = 0;
    uint64_t position = 0;  // the order among the ready messages of the same priority
    uint8_t priority = 0;
    uint64_t deliveries = 0;
    bool has_returned = false;  // the message was handed out before
    int64_t since_ms = 0;
    int64_t expires_ms = 0;  // 0 if the message never expires
    int64_t timer_ms = 0;    // when the timer of its current state fires, or 0 for none
    uint64_t body_bytes = 0;
    uint64_t apart = 0;       // if not 0, the number of a separate record that holds the content
    bool is_shared = false;   // other messages may refer to the same content record
    bool has_copies = false;  // the CC header has further routing keys
    Bytes exchange{}, routing_key{};
    Content content{};
    std::vector<Death> deaths{};  // the latest first

    WIRE_FIELDS(id, queue, position, priority, deliveries, has_returned, since_ms, expires_ms,
                timer_ms, body_bytes, apart, is_shared, has_copies, exchange, routing_key, content,
                deaths)
    // Returns the approximate size of the stored record.
    size_t bytes_expected() const;
};

// Returns the routing keys in the header `name`, which is CC or BCC.
std::vector<Bytes> keys_in(const amqp::Table& headers, std::string_view name);
// Returns the properties for an AMQP consumer, with the history of the message in their headers.
// AMQP cannot split them over frames, so the history is shortened until they fit into `bytes_max`.
// Requires: the content of the message is loaded.
Bytes delivered_properties(const Message& message, size_t bytes_max = SIZE_MAX);

}  // namespace asterias::queue
