#include "edge/kafka/door.h"

#include "edge/kafka/connection.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {

Metrics::Metrics(Registry& registry)
    : requests(registry.counter("asterias_kafka_requests_total", "Requests on the Kafka port.")),
      produced(registry.counter("asterias_kafka_produced_records_total",
                                "Records that the Kafka port has acknowledged.")),
      produced_bytes(registry.counter("asterias_kafka_produced_bytes_total",
                                      "Bytes of the batches of these records.")),
      fetched_bytes(registry.counter("asterias_kafka_fetched_bytes_total",
                                     "Bytes of batches that the Kafka port has sent.")),
      refused_batches(registry.counter("asterias_kafka_refused_batches_total",
                                       "Batches that the Kafka port has answered with an error.")),
      errors(registry.counter("asterias_kafka_errors_total",
                              "Connections that the Kafka port has closed or refused.")),
      connections(registry.gauge("asterias_kafka_connections", "Connections on the Kafka port.")),
      waiting(registry.gauge("asterias_kafka_waiting_fetches", "Fetches that wait for records.")) {}

Parts::Parts(edge::Gateway& owner, Options settings, port::Scope& tasks)
    : gateway(owner),
      options(std::move(settings)),
      metrics(owner.registry),
      logins(owner.shard, owner.options.guard, "kafka"),
      wrong_passwords(owner.log.named("kafka")),
      scope(tasks) {}

// The protocol has no way to tell the client.
void Parts::report_closed(const port::PeerIdentity& peer, std::string_view why) {
    metrics.errors.add();
    if (reported_at && gateway.now() - *reported_at < seconds(1)) return;
    reported_at = gateway.now();
    gateway.log.named("kafka").warn("the client at " + peer.address +
                                    " is disconnected: " + std::string(why));
}

void Parts::report_limit(const port::PeerIdentity& peer, std::string_view why) {
    if (limit_reported_at && gateway.now() - *limit_reported_at < seconds(1)) return;
    limit_reported_at = gateway.now();
    gateway.log.named("kafka").warn("a request of the client at " + peer.address +
                                    " is refused: " + std::string(why));
}

namespace {

constexpr Duration kTickInterval = seconds(1), kDrainLook = milliseconds(5);

// An alert of TLS, from which Kafka's clients conclude that the port needs it.
constexpr std::string_view kNeedsTls{"\x15\x03\x03\x00\x02\x02\x50", 7};

class KafkaDoor final : public edge::Door {
public:
    KafkaDoor(edge::Gateway& gateway, Options options)
        : parts_(gateway, std::move(options), scope_),
          timer_(gateway.shard),
          scope_(gateway.shard) {}

    Result<void> listen() override {
        listener_ = TRY(parts_.options.listener(
            parts_.gateway.shard,
            {.accept = std::bind_front(&KafkaDoor::accept, this), .needs_tls = kNeedsTls}));
        const port::Address& advertised = parts_.options.advertised;
        parts_.brokers.own_address = advertised.host.empty() ? address() : advertised;
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void shed() override {
        if (connections_.size() > room() && !close_stranger()) connections_.rbegin()->second.end();
    }
    void tune() override {
        for (auto& [id, connection] : connections_)
            connection.review_user();
    }

    port::Task<> close() override {
        listener_.reset();
        scope_.request_stop();
        parts_.bells.stop();
        for (auto& [id, connection] : connections_)
            connection.wind_up();
        const Instant end = parts_.gateway.now() + parts_.gateway.options.drain_timeout;
        while (scope_.active() > 0 && parts_.gateway.now() < end)
            co_await port::sleep(parts_.gateway.shard, kDrainLook);
        parts_.store.stop();
        co_await scope_.close();
    }

private:
    size_t room() const { return std::min(kConnectionsMax, parts_.options.descriptors()); }

    // In a full door, the oldest connection that has not logged in gives way.
    bool close_stranger() {
        const auto stranger = std::ranges::find_if(
            connections_, [](const auto& entry) { return !entry.second.was_admitted(); });
        if (stranger == connections_.end()) return false;
        stranger->second.end();
        connections_.erase(stranger);
        return true;
    }

    void accept(std::unique_ptr<port::Connection> socket) {
        if (connections_.size() >= room() && !close_stranger())
            return parts_.report_closed(socket->peer(), "the port is full (kafka-connections-max)");
        const uint64_t id = ++last_id_;
        connections_.try_emplace(id, parts_, std::move(socket),
                                 [this, id] { connections_.erase(id); });
        if (!timer_.running()) timer_.start(kTickInterval, [this] { tick(); });
    }

    void tick() {
        for (auto& [id, connection] : connections_)
            connection.tick();
        if (!connections_.empty()) timer_.start(kTickInterval, [this] { tick(); });
    }

    Parts parts_;
    std::map<uint64_t, Connection> connections_;
    std::unique_ptr<port::Listener> listener_;
    uint64_t last_id_ = 0;
    edge::Timer timer_;
    port::Scope scope_;  // after a crash it destroys its tasks, which use the members above
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<KafkaDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_kafka
