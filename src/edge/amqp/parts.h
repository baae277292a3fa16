// edge/amqp/parts.h: what the connections of one AMQP door share, and their limits.
#pragma once

#include "edge/amqp/holder.h"
#include "edge/shared/users/logins.h"

namespace asterias::edge_amqp {

inline constexpr size_t kConnectionsMax = 65'536;       // amqp-connections-max
inline constexpr uint16_t kChannelsMax = 2047;          // amqp-channels-max
inline constexpr size_t kConsumersMax = 65'536;         // amqp-consumers-max, of a channel
inline constexpr uint32_t kFrameBytesMax = 128 * 1024;  // amqp-frame-bytes-max
inline constexpr uint16_t kHeartbeatSeconds = 60;
inline constexpr Duration kHandshakeTime = seconds(10);           // amqp-handshake-timeout
inline constexpr size_t kTransactionStepsMax = 10'000;            // amqp-transaction-steps-max
inline constexpr size_t kTransactionBytesMax = 32 * 1024 * 1024;  // amqp-transaction-bytes-max
// Half-sent messages and open transactions of one connection.
inline constexpr size_t kUnfinishedBytesMax = 64 * 1024 * 1024;  // amqp-unfinished-bytes-max
// For each of the three sums below. A connection with no more than kSmallBytes goes on above it.
inline constexpr size_t kBuffersBytesMax = 256 * 1024 * 1024;  // amqp-buffers-bytes-max
inline constexpr size_t kSmallBytes = 64 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &published, &delivered, &returned, &errors;
    Gauge &connections, &channels, &consumers, &blocked;
};

struct Parts {
    explicit Parts(edge::Gateway& owner);

    edge::Gateway& gateway;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    Holder holder{gateway};
    // With Holder::queued_bytes, these are the memory of the door.
    size_t unfinished_bytes = 0, unread_bytes = 0;
};

}  // namespace asterias::edge_amqp
