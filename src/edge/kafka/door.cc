#include "edge/kafka/door.h"

#include "edge/kafka/connection.h"
#include "edge/shared/connections.h"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {

Metrics::Metrics(Registry& registry)
    : requests(registry.counter("asterias_kafka_requests_total", "Requests on the Kafka port.")),
      produced(registry.counter("asterias_kafka_produced_records_total",
                                "Records that the Kafka port has acknowledged.")),
      produced_bytes(registry.counter("asterias_kafka_produced_bytes_total",
                                      "Bytes of batches that the Kafka port has acknowledged.")),
      fetched_bytes(registry.counter("asterias_kafka_fetched_bytes_total",
                                     "Bytes of batches that the Kafka port has sent.")),
      refused_batches(registry.counter("asterias_kafka_refused_batches_total",
                                       "Batches that the Kafka port has answered with an error.")),
      errors(registry.counter("asterias_kafka_errors_total",
                              "Connections that the Kafka port has closed or refused.")),
      throttled(registry.counter("asterias_kafka_throttled_requests_total",
                                 "Produce and Fetch requests that have exceeded a quota.")),
      throttled_seconds(
          registry.counter("asterias_kafka_throttled_seconds_total",
                           "Time for which quotas have told Kafka clients to pause.")),
      connections(registry.gauge("asterias_kafka_connections", "Connections on the Kafka port.")),
      waiting(registry.gauge("asterias_kafka_waiting_fetches", "Fetches that wait for records.")) {}

KafkaParts::KafkaParts(edge::Gateway& owner, Options settings, port::Scope& tasks)
    : gateway(owner),
      options(std::move(settings)),
      metrics(owner.registry),
      logins(owner.shard, owner.options.guard, "kafka"),
      wrong_passwords(owner.log.named("kafka")),
      scope(tasks) {}

// Logs the reason for a disconnect, because the protocol cannot send it to the client.
void KafkaParts::report_closed(const port::PeerIdentity& peer, std::string_view why) {
    metrics.errors.add();
    gateway.recorder.count_refusal(why);
    if (reported_at && gateway.now() - *reported_at < seconds(1)) return;
    reported_at = gateway.now();
    gateway.log.named("kafka").warn("the client at " + peer.address +
                                    " is disconnected: " + std::string(why));
}

void KafkaParts::report_refusal(const port::PeerIdentity& peer, std::string_view why) {
    if (refusal_reported_at && gateway.now() - *refusal_reported_at < seconds(1)) return;
    refusal_reported_at = gateway.now();
    gateway.log.named("kafka").warn("a request of the client at " + peer.address +
                                    " is refused: " + std::string(why));
}

void KafkaParts::give_up_if_cut_off() {
    const Instant now = gateway.now(), long_ago = now - gateway.options.command_timeout;
    if (!store.waits_since(long_ago) || majority_seen_at == now) return;
    if (brokers.beyond_reach().empty())
        majority_seen_at = now;
    else
        store.give_up_before(long_ago);
}

namespace {

// A TLS alert, from which Kafka clients conclude that the port requires TLS.
constexpr std::string_view kNeedsTls{"\x15\x03\x03\x00\x02\x02\x50", 7};

class KafkaDoor final : public edge::Door {
public:
    KafkaDoor(edge::Gateway& gateway, Options options)
        : parts_(gateway, std::move(options), scope_), scope_(gateway.shard) {}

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
    void list(edge::Roll& roll) override { roll.take(connections_.from(roll.from)); }
    limits::Uses uses() const override {
        return {{"kafka-connections-max", connections()},
                {"kafka-buffers-bytes-max", std::max(parts_.request_bytes, parts_.response_bytes)}};
    }
    void shed() override {
        if (Connection* last = connections_.surplus()) last->end();
    }
    void tune() override {
        for (Connection& connection : connections_.all())
            connection.review_user();
    }

    port::Task<> close() override {
        listener_.reset();
        scope_.request_stop();
        parts_.kafka_notifications.stop();
        for (Connection& connection : connections_.all())
            connection.wind_up();
        co_await edge::drain_while(parts_.gateway, [this] { return scope_.active() > 0; });
        parts_.store.stop();
        co_await scope_.close();
    }

private:
    void accept(std::unique_ptr<port::Connection> socket) {
        if (!connections_.make_room())
            return parts_.report_closed(socket->peer(), "the port is full (kafka-connections-max)");
        connections_.add(parts_, std::move(socket));
    }

    KafkaParts parts_;
    edge::Connections<Connection> connections_{
        parts_.gateway.shard, parts_.options, {kConnectionsMax}};
    std::unique_ptr<port::Listener> listener_;
    port::Scope scope_;  // declared last, because its tasks use the members above
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<KafkaDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_kafka
