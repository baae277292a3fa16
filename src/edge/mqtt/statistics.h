// edge/mqtt/statistics.h: the topics under $SYS/broker, with the names that Mosquitto has.
// 1. A door adds its traffic to the sums in the store once a second, if it has had any.
// 2. The figures are not stored as messages. A door reads them for each new subscription, and every
//    kStatisticsTime while it has subscribers, to which it sends the figures that have changed.
// Threading: one shard.
#pragma once

#include "edge/mqtt/gateway_lease.h"
#include "edge/mqtt/relay.h"

namespace asterias::edge_mqtt {

class Statistics {
public:
    using Reader = std::move_only_function<void(std::span<const mqtt::Message>)>;

    Statistics(edge::Gateway& gateway, Relay& relay);

    // Calls `reader` later with all figures. It is dropped if the cluster has no figures yet.
    void read(Reader reader);

    mqtt::Traffic traffic;  // since the last report

private:
    bool is_available() const;
    void tick();
    void send_read();
    void on_read(const kv::Reply& reply);

    edge::Gateway& gateway_;
    Relay& relay_;
    const Instant started_;
    Instant last_published_;
    std::vector<mqtt::Message> figures_;    // of the last read
    std::vector<bool> has_changed_;         // for each figure, since `last_published_`
    std::vector<Reader> served_, waiting_;  // by the read that is under way, and by the next one
    bool is_reporting_ = false, is_reading_ = false;
    std::optional<CommandStream> command_stream_;
    edge::Timer timer_;
};

}  // namespace asterias::edge_mqtt
