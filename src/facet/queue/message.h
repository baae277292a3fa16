// facet/queue/message.h: a message with its history. It is one record, which moves from place to
// place: it is delayed, ready, leased or claimed.
#pragma once

#include "facet/queue/limits.def"
#include "proto/amqp/properties.h"
#include "wire/members.h"

namespace asterias::queue {

using members::decode;
using members::encode;

enum class Reason : uint8_t { Rejected, Expired, Overflowed, Exhausted };
// As RabbitMQ names it.
std::string_view name_of(Reason reason);

// How often a message has become a dead letter of one queue for one reason.
struct Death {
    Bytes queue;  // without its virtual host
    Reason reason = Reason::Rejected;
    uint64_t count = 0;
    int64_t wall_ms = 0;              // of the last time
    Bytes exchange{}, routing_key{};  // with which it had come to that queue
    bool is_first = false;

    WIRE_FIELDS(queue, reason, count, wall_ms, exchange, routing_key, is_first)
};

struct Content {
    Bytes properties;  // as in a header frame of AMQP
    Bytes body;

    size_t bytes() const { return properties.size() + body.size(); }
    WIRE_FIELDS(properties, body)
};

// Its times are those of Store::now().
struct Message {
    uint64_t id = 0;
    uint64_t queue = 0;
    uint64_t position = 0;  // among the ready messages of its priority
    uint8_t priority = 0;
    uint64_t deliveries = 0;
    bool has_returned = false;  // it was handed out before
    int64_t since_ms = 0;
    int64_t expires_ms = 0;  // 0: never
    int64_t timer_ms = 0;    // of its present place; 0: there is none
    uint64_t body_bytes = 0;
    uint64_t apart = 0;       // if not 0, the content is the record with this number
    bool is_shared = false;   // other messages may name that record, too
    bool has_copies = false;  // its header CC has further routing keys
    Bytes exchange{}, routing_key{};
    Content content{};
    std::vector<Death> deaths{};  // the latest first

    WIRE_FIELDS(id, queue, position, priority, deliveries, has_returned, since_ms, expires_ms,
                timer_ms, body_bytes, apart, is_shared, has_copies, exchange, routing_key, content,
                deaths)
    // About the size of its record.
    size_t bytes_expected() const;
};

// The routing keys in the header CC or BCC.
std::vector<Bytes> keys_in(const amqp::Table& headers, std::string_view name);
// The properties that a consumer of AMQP receives. Their headers tell the history of the message.
// Requires: the message has its content.
Bytes delivered_properties(const Message& message);

}  // namespace asterias::queue
