// edge/amqp/parts.h: the state and limits that the connections of one AMQP door share.
#pragma once

#include "edge/amqp/groups/dispatcher.h"
#include "edge/amqp/limits.def"
#include "edge/amqp/options.h"
#include "edge/shared/users/logins.h"

namespace asterias::edge_amqp {

inline constexpr uint16_t kHeartbeatSeconds = 60;
// A connection may buffer this many bytes even if all connections total kBuffersBytesMax.
inline constexpr size_t kSmallBytes = 64 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &published, &delivered, &returned, &errors;
    Gauge &connections, &channels, &consumers, &blocked;
};

struct AmqpParts {
    AmqpParts(edge::Gateway& owner, const Options& settings);

    edge::Gateway& gateway;
    const Options& options;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    AmqpGatewayLease holder{gateway, options.lease};
    Dispatchers dispatchers{holder, options.lease};
    // These two and AmqpGatewayLease::queued_bytes add up to the AMQP server's buffer memory.
    size_t unfinished_bytes = 0, unread_bytes = 0;
};

}  // namespace asterias::edge_amqp
