// facet/queue/settings.h: how a queue behaves, and how the arguments of AMQP say that.
#pragma once

#include "facet/queue/limits.def"
#include "facet/queue/orders.h"

namespace asterias::queue {

enum class Overflow : uint8_t { DropHead, Reject, RejectAsDead };
std::string_view name_of(Overflow overflow);
std::optional<Overflow> overflow_named(std::string_view name);

// Where the dead letters of a queue go.
enum class DeadLetters : uint8_t {
    Nowhere,
    Beside,      // those that were rejected or tried too often go to NAME:dead
    ToQueue,     // `dead_key`, which is made when it is needed
    ToExchange,  // `dead_exchange`, with their own routing keys
    ToKey,       // `dead_exchange`, with the routing key `dead_key`
};

// The defaults are those of a queue that the Redis port makes.
struct Settings {
    uint64_t lease_ms = 30'000;
    uint64_t backoff_ms = 1000, backoff_max_ms = 60'000;
    bool backs_off_claims = false;  // else AMQP gets back at once what it has requeued
    uint64_t attempts = kNone;
    uint64_t max_length = kNone, max_bytes = kNone, max_age_ms = kNone;
    Overflow overflow = Overflow::Reject;
    bool has_chosen_overflow = false;
    uint8_t max_priority = UINT8_MAX;
    uint64_t dedup_ms = 300'000;
    uint64_t unused_ms = kNone;   // after which the queue is deleted
    bool has_one_active = false;  // consumer
    DeadLetters dead_letters = DeadLetters::Beside;
    Bytes dead_exchange{}, dead_key{};  // without their virtual host

    bool has_limit() const { return max_length != kNone || max_bytes != kNone; }
    WIRE_FIELDS(lease_ms, backoff_ms, backoff_max_ms, backs_off_claims, attempts, max_length,
                max_bytes, max_age_ms, overflow, has_chosen_overflow, max_priority, dedup_ms,
                unused_ms, has_one_active, dead_letters, dead_exchange, dead_key)
};

// An argument that begins with "x-" and has no meaning here is refused by its name.
Checked<Settings> settings_of(const Bytes& arguments);
// The settings of a queue that QUEUE.CREATE has made, after its first declaration. The arguments
// decide only what the command has left at its default.
Settings combined(Settings created, const Settings& declared);
// The first argument with a meaning in which a declaration differs from the queue, or nothing.
std::optional<std::string> differing_argument(const Bytes& asked, const Bytes& stored);

// These two are no part of Settings, so they also hold for the queues of earlier versions.
// Whether a dead letter without a route stays in its queue.
bool keeps_dead_letters(const Bytes& arguments);
// The time in which a delivery has to be acknowledged. The arguments may be those of a consumer.
Checked<std::optional<uint64_t>> ack_timeout_ms_of(const Bytes& arguments);

// The name of the alternate exchange, if the arguments of an exchange have one.
Checked<std::optional<Bytes>> alternate_of(const Bytes& arguments);
// From the arguments of a consumer.
Checked<int64_t> consumer_priority_of(const Bytes& arguments);

}  // namespace asterias::queue
