// edge/kafka/parts.h: what the connections of one Kafka door share, and their limits.
#pragma once

#include "edge/kafka/brokers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/store.h"
#include "edge/shared/users/logins.h"
#include "port/scope.h"

namespace asterias::edge_kafka {

// A connection may hold this much even if the door has reached kBuffersBytesMax.
inline constexpr size_t kSmallBytes = 64 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &requests, &produced, &produced_bytes, &fetched_bytes, &refused_batches, &errors;
    Gauge &connections, &waiting;
};

struct Parts {
    Parts(edge::Gateway& owner, Options settings, port::Scope& tasks);

    // Logs why a connection is closed, at most once a second.
    void report_closed(const port::PeerIdentity& peer, std::string_view why);
    // The same for a cause that a response can tell only by a code.
    void report_refusal(const port::PeerIdentity& peer, std::string_view why);

    edge::Gateway& gateway;
    const Options options;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    Store store{gateway};
    Bells bells{gateway};
    Brokers brokers{gateway, options, bells};
    // The memory of requests, from their length until their response, and of unread responses.
    size_t request_bytes = 0, response_bytes = 0;
    // The bytes of batches that have been checked in the turn of `checked_at`.
    size_t checked_bytes = 0;
    Instant checked_at{};
    std::optional<Instant> reported_at, refusal_reported_at;
    // The door stops it together with `bells`, and then awaits it.
    port::Scope& scope;
};

}  // namespace asterias::edge_kafka
