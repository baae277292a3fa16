#include "edge/amqp/door.h"

#include <algorithm>

#include "edge/amqp/connection.h"
#include "edge/shared/gateway.h"
#include "port/sync.h"

namespace asterias::edge_amqp {

Metrics::Metrics(Registry& registry)
    : published(registry.counter("asterias_amqp_published_total",
                                 "Messages that clients have published on the AMQP port.")),
      delivered(registry.counter("asterias_amqp_delivered_total",
                                 "Messages delivered on the AMQP port.")),
      returned(
          registry.counter("asterias_amqp_returned_total",
                           "Mandatory messages that were returned, because no queue took them.")),
      errors(
          registry.counter("asterias_amqp_errors_total",
                           "Channels and connections that the AMQP port has closed or refused.")),
      connections(registry.gauge("asterias_amqp_connections", "Connections on the AMQP port.")),
      channels(registry.gauge("asterias_amqp_channels", "Channels on the AMQP port.")),
      consumers(registry.gauge("asterias_amqp_consumers", "Consumers on the AMQP port.")),
      blocked(registry.gauge(
          "asterias_amqp_blocked_connections",
          "Connections whose messages wait, because a disk or the quota is full.")) {}

Parts::Parts(edge::Gateway& owner)
    : gateway(owner),
      metrics(owner.registry),
      logins(owner.shard, owner.options.guard, "amqp"),
      wrong_passwords(owner.log.named("amqp")) {}

namespace {

constexpr Duration kTickInterval = milliseconds(500), kDrainLook = milliseconds(5);

// The header of AMQP 1.0 over TLS. A client of 0-9-1 reports that the protocols differ.
constexpr std::string_view kNeedsTls{"AMQP\x02\x01\0\0", 8};

class AmqpDoor final : public edge::Door {
public:
    AmqpDoor(edge::Gateway& gateway, edge::DoorOptions options)
        : options_(std::move(options)), parts_(gateway), timer_(gateway.shard) {}

    Result<void> listen() override {
        listener_ = TRY(options_.listener(
            parts_.gateway.shard,
            {.accept = std::bind_front(&AmqpDoor::accept, this), .needs_tls = kNeedsTls}));
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void shed() override {
        if (connections_.size() > room() && !close_stranger())
            connections_.rbegin()->second.shut_down("this node has too many connections");
    }
    void tune() override {
        for (auto& [id, connection] : connections_)
            connection.review_user();
    }

    // The sessions run their last steps, and give their messages back.
    port::Task<> close() override {
        listener_.reset();
        for (auto& [id, connection] : connections_)
            connection.shut_down("this node is stopping; connect to another one");
        const Instant end = parts_.gateway.now() + parts_.gateway.options.drain_timeout;
        while (parts_.holder.has_sessions() && parts_.gateway.now() < end)
            co_await port::sleep(parts_.gateway.shard, kDrainLook);
        parts_.holder.release();
    }

private:
    size_t room() const { return std::min(kConnectionsMax, options_.descriptors()); }

    // In a full door, the oldest connection that has not logged in gives way.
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
        if (!connections_.empty()) timer_.start(kTickInterval, [this] { tick(); });
    }

    const edge::DoorOptions options_;
    Parts parts_;
    std::map<uint64_t, Connection> connections_;
    std::unique_ptr<port::Listener> listener_;
    uint64_t last_id_ = 0;
    edge::Timer timer_;
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions options) {
    return std::make_unique<AmqpDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_amqp
