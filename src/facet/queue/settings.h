// facet/queue/settings.h: the settings of a queue, and how they are read from AMQP arguments.
#pragma once

#include "facet/queue/limits.def"
#include "facet/queue/request_batch.h"

namespace asterias::queue {

enum class Overflow : uint8_t { DropHead, Reject, RejectAsDead };
std::string_view name_of(Overflow overflow);
std::optional<Overflow> overflow_named(std::string_view name);

// Where the dead letters of a queue go.
enum class DeadLetters : uint8_t {
    Nowhere,
    Beside,      // messages that were rejected or ran out of attempts go to NAME:dead
    ToQueue,     // to the queue `dead_key`, which is created on demand
    ToExchange,  // to `dead_exchange`, with their own routing keys
    ToKey,       // to `dead_exchange`, with the routing key `dead_key`
};

// The default values apply to a queue that is created through the Redis port.
struct Settings {
    uint64_t lease_ms = 30'000;
    uint64_t backoff_ms = 1000, backoff_max_ms = 60'000;
    bool backs_off_claims = false;  // if false, messages requeued over AMQP are ready at once
    uint64_t attempts = kNone;
    uint64_t max_length = kNone, max_bytes = kNone, max_age_ms = kNone;
    Overflow overflow = Overflow::Reject;
    bool has_chosen_overflow = false;
    uint8_t max_priority = UINT8_MAX;
    uint64_t dedup_ms = 300'000;
    uint64_t unused_ms = kNone;   // the queue is deleted after being unused for this long
    bool has_one_active = false;  // only a single consumer is active at a time
    DeadLetters dead_letters = DeadLetters::Beside;
    Bytes dead_exchange{}, dead_key{};  // names without their virtual host

    bool has_limit() const { return max_length != kNone || max_bytes != kNone; }
    WIRE_FIELDS(lease_ms, backoff_ms, backoff_max_ms, backs_off_claims, attempts, max_length,
                max_bytes, max_age_ms, overflow, has_chosen_overflow, max_priority, dedup_ms,
                unused_ms, has_one_active, dead_letters, dead_exchange, dead_key)
};

// Unknown arguments are ignored, except those of streams and deduplication, which are refused.
Checked<Settings> settings_of(const Bytes& arguments);
// Returns the settings of a queue from QUEUE.CREATE after its first AMQP declaration. The
// declaration changes only the settings that QUEUE.CREATE left at their defaults.
Settings combined(Settings created, const Settings& declared);
// Returns the first known argument in which a declaration differs from the queue, or nullopt.
std::optional<std::string> differing_argument(const Bytes& asked, const Bytes& stored);

// Whether a dead letter without a route stays in its queue. This and the next setting are read from
// the arguments, not from Settings, so they also apply to queues created by older versions.
bool keeps_dead_letters(const Bytes& arguments);
// Returns the timeout for acknowledging a delivery, from the arguments of a queue or a consumer.
Checked<std::optional<uint64_t>> ack_timeout_ms_of(const Bytes& arguments);

// Returns the name of the alternate exchange, if the arguments of an exchange name one.
Checked<std::optional<Bytes>> alternate_of(const Bytes& arguments);
// Returns the priority that the arguments of a consumer set.
Checked<int64_t> consumer_priority_of(const Bytes& arguments);

}  // namespace asterias::queue
