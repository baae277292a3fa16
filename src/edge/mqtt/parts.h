// edge/mqtt/parts.h: the state that the connections of one MQTT door share, and their limits.
#pragma once

#include "edge/mqtt/gateway_lease.h"
#include "edge/mqtt/limits.def"
#include "edge/mqtt/relay.h"
#include "edge/mqtt/statistics.h"
#include "edge/shared/users/logins.h"

namespace asterias::edge_mqtt {

using mqtt::Checked, mqtt::Fault, mqtt::fault, mqtt::Reason, mqtt::Type, mqtt::Verb;

// A connection may buffer this many bytes even if the door has reached kBuffersBytesMax.
inline constexpr size_t kSmallBytes = 16 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &published, &delivered, &dropped, &errors;
    Gauge& connections;
};

struct MqttParts {
    explicit MqttParts(edge::Gateway& owner);

    edge::Gateway& gateway;
    const size_t unread_bytes_max;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    MqttGatewayLease holder{gateway};
    Relay relay;
    Statistics statistics{gateway, relay};
    // These totals include only connections that buffer more than kSmallBytes.
    size_t unfinished_bytes = 0, unread_bytes = 0;
    std::optional<Instant> last_logged;
    std::string origins;            // the setting mqtt-origins
    uint16_t keep_alive_max_s = 0;  // mqtt-keep-alive-max
};

}  // namespace asterias::edge_mqtt
