// edge/kafka/parts.h: the state that the connections of one Kafka door share, and their limits.
#pragma once

#include <map>

#include "edge/kafka/cluster/brokers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/records/appends.h"
#include "edge/kafka/store.h"
#include "edge/shared/users/logins.h"
#include "port/scope.h"

namespace asterias::edge_kafka {

// A connection may buffer this many bytes even if the door has reached kBuffersBytesMax.
inline constexpr size_t kSmallBytes = 64 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &requests, &produced, &produced_bytes, &fetched_bytes, &refused_batches, &errors;
    Counter &throttled, &throttled_seconds;
    Gauge &connections, &waiting;
    Duration uncounted_pause{};  // below a second, and not yet in throttled_seconds
};

struct KafkaParts {
    KafkaParts(edge::Gateway& owner, Options settings, port::Scope& tasks);

    // Logs why a connection is closed, at most once a second.
    void report_closed(const port::PeerIdentity& peer, std::string_view why);
    // Logs why a request is refused if the response carries only a code, at most once a second.
    void report_refusal(const port::PeerIdentity& peer, std::string_view why);
    // A node that is cut off from the majority does not use up the long timeouts of requests, so
    // that its clients soon move to other nodes.
    void give_up_if_cut_off();

    edge::Gateway& gateway;
    const Options options;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    Store store{gateway};
    std::map<kv::Facet, Intake> intakes;  // by group, so that a stalled group delays no other
    KafkaNotifications kafka_notifications{gateway};
    Brokers brokers{gateway, options, kafka_notifications};
    // The bytes held by unanswered requests, and by responses that clients have not read.
    size_t request_bytes = 0, response_bytes = 0;
    size_t session_partitions = 0;  // in all fetch sessions
    int32_t last_session = 0;
    // The bytes of batches validated in the event loop turn at the time `checked_at`.
    size_t checked_bytes = 0;
    Instant checked_at{};
    std::optional<Instant> reported_at, refusal_reported_at, majority_seen_at;
    // The door's coroutines. On closing, the door stops this scope and then awaits them.
    port::Scope& scope;
    Appends appends{store, scope, options.producer_retention};
};

}  // namespace asterias::edge_kafka
