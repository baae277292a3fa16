#include "edge/etcd/door.h"

#include <algorithm>

#include "edge/etcd/connection.h"
#include "edge/shared/connections.h"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"
#include "facet/etcd/status.h"
#include "port/sync.h"

namespace asterias::edge_etcd {

Metrics::Metrics(Registry& registry)
    : requests(registry.counter("asterias_etcd_requests_total",
                                "Requests on the etcd port, over gRPC or as JSON.")),
      errors(registry.counter("asterias_etcd_errors_total",
                              "Calls on the etcd port that ended with an error.")),
      events(registry.counter("asterias_etcd_events_total",
                              "Events sent to watches on the etcd port.")),
      connections(etcd::connections_gauge(registry)),
      watches(etcd::watches_gauge(registry)) {}

namespace {

constexpr uint64_t kTicksOfProgress = 5;  // between progress notifications to an idle watch

// The reply to a plaintext connection. HTTP/1.1 clients show it, and gRPC clients reject it.
constexpr std::string_view kNeedsTls =
    "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 25\r\n\r\n"
    "this port takes only TLS\n";

class EtcdDoor final : public edge::Door {
public:
    EtcdDoor(edge::Gateway& gateway, Options options)
        : parts_{gateway, std::move(options), Metrics(gateway.registry)} {}

    Result<void> listen() override {
        listener_ = TRY(parts_.options.listener(parts_.gateway.shard,
                                                {.accept = std::bind_front(&EtcdDoor::accept, this),
                                                 .needs_tls = kNeedsTls,
                                                 .offers_http2 = true}));
        parts_.backend.open(listener_->address().port);
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void list(edge::Roll& roll) override { roll.take(connections_.from(roll.from)); }
    limits::Uses uses() const override {
        return {{"etcd-connections-max", connections()},
                {"etcd-calls-max", parts_.calls},
                {"etcd-watches-max", parts_.watches.size()},
                {"etcd-buffers-bytes-max",
                 std::max({parts_.request_bytes, parts_.buffers.gathered_bytes,
                           parts_.buffers.unread_bytes, parts_.watched_bytes})}};
    }
    void shed() override {
        if (Connection* last = connections_.surplus()) last->shut_down();
    }
    void tune() override {
        for (Connection& connection : connections_.all())
            connection.review_users();
    }

    port::Task<> close() override {
        listener_.reset();
        for (Connection& connection : connections_.all())
            connection.shut_down();
        co_await port::sleep(parts_.gateway.shard, milliseconds(5));  // time to send GOAWAY
        co_await edge::drain_while(parts_.gateway, [this] {
            return parts_.withdrawals.size() > 0 ||
                   std::ranges::any_of(connections_.all(), &Connection::has_calls);
        });
        for (Connection& connection : connections_.all())
            connection.close();
    }

private:
    void accept(std::unique_ptr<port::Connection> socket) {
        if (!connections_.make_room()) {
            parts_.gateway.recorder.count_limit("etcd-connections-max");
            return parts_.metrics.errors.add();
        }
        connections_.add(parts_, std::move(socket));
    }

    EtcdParts parts_;
    uint64_t ticks_ = 0;
    edge::Connections<Connection> connections_{
        parts_.gateway.shard, parts_.options, {.count_max = kConnectionsMax, .after_ticks = [this] {
                                                   parts_.watches.tick(
                                                       ++ticks_ % kTicksOfProgress == 0);
                                               }}};
    std::unique_ptr<port::Listener> listener_;
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<EtcdDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_etcd
