#include "edge/etcd/door.h"

#include <algorithm>

#include "edge/etcd/connection.h"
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

constexpr Duration kTickInterval = seconds(1), kDrainLook = milliseconds(5);
constexpr uint64_t kTicksOfProgress = 5;  // between the notices to an idle watch

// HTTP/1.1 shows this text, and a client of gRPC reports that it is no HTTP/2.
constexpr std::string_view kNeedsTls =
    "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 25\r\n\r\n"
    "this port takes only TLS\n";

class EtcdDoor final : public edge::Door {
public:
    EtcdDoor(edge::Gateway& gateway, Options options)
        : parts_{gateway, std::move(options), Metrics(gateway.registry)}, timer_(gateway.shard) {}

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
    void shed() override {
        if (connections_.size() > room() && !close_stranger())
            connections_.rbegin()->second.shut_down();
    }
    void tune() override {
        for (auto& [id, connection] : connections_)
            connection.review_users();
    }

    port::Task<> close() override {
        listener_.reset();
        for (auto& [id, connection] : connections_)
            connection.shut_down();
        const Instant end = parts_.gateway.now() + parts_.gateway.options.drain_timeout;
        const auto owes = [](const auto& entry) { return entry.second.has_calls(); };
        do {
            co_await port::sleep(parts_.gateway.shard, kDrainLook);
        } while (std::ranges::any_of(connections_, owes) && parts_.gateway.now() < end);
        for (auto& [id, connection] : connections_)
            connection.close();
    }

private:
    size_t room() const { return std::min(kConnectionsMax, parts_.options.descriptors()); }

    // In a full door, the oldest connection that was never served gives way.
    bool close_stranger() {
        const auto stranger = std::ranges::find_if(
            connections_, [](const auto& entry) { return !entry.second.was_admitted(); });
        if (stranger == connections_.end()) return false;
        connections_.erase(stranger);
        return true;
    }

    void accept(std::unique_ptr<port::Connection> socket) {
        if (connections_.size() >= room() && !close_stranger()) return parts_.metrics.errors.add();
        const uint64_t id = ++last_id_;
        connections_.try_emplace(id, parts_, std::move(socket),
                                 [this, id] { connections_.erase(id); });
        if (!timer_.running()) timer_.start(kTickInterval, [this] { tick(); });
    }

    void tick() {
        for (auto& [id, connection] : connections_)
            connection.tick();
        parts_.watches.tick(++ticks_ % kTicksOfProgress == 0);
        if (!connections_.empty()) timer_.start(kTickInterval, [this] { tick(); });
    }

    Parts parts_;
    std::map<uint64_t, Connection> connections_;
    std::unique_ptr<port::Listener> listener_;
    uint64_t last_id_ = 0, ticks_ = 0;
    edge::Timer timer_;
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<EtcdDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_etcd
