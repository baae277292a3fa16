#include "edge/amqp/door.h"

#include "edge/amqp/connection.h"
#include "edge/shared/connections.h"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"
#include "edge/shared/unread_budget.h"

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
          "Connections whose messages are held back because a disk or the quota is full.")) {}

AmqpParts::AmqpParts(edge::Gateway& owner, const Options& settings)
    : gateway(owner),
      unread_bytes_max(edge::unread_budget(owner.options, kBuffersBytesMax)),
      options(settings),
      metrics(owner.registry),
      logins(owner.shard, owner.options.guard, "amqp"),
      wrong_passwords(owner.log.named("amqp")) {}

namespace {

// The header of AMQP 1.0 over TLS, which makes a 0-9-1 client report a protocol mismatch.
constexpr std::string_view kNeedsTls{"AMQP\x02\x01\0\0", 8};

class AmqpDoor final : public edge::Door, public Inspected {
public:
    AmqpDoor(edge::Gateway& gateway, Options options)
        : options_(std::move(options)), parts_(gateway, options_) {}

    Result<void> listen() override {
        listener_ = TRY(options_.listener(
            parts_.gateway.shard,
            {.accept = std::bind_front(&AmqpDoor::accept, this), .needs_tls = kNeedsTls}));
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void list(edge::Roll& roll) override { roll.take(connections_.from(roll.from)); }
    limits::Uses uses() const override {
        return {{"amqp-connections-max", connections()},
                {"amqp-buffers-bytes-max",
                 std::max({parts_.unfinished_bytes, parts_.unread_bytes, parts_.queued_bytes})}};
    }
    bool give_way() override { return connections_.give_way(); }
    void tune() override {
        for (Connection& connection : connections_.all())
            connection.review_user();
    }

    bool inspect(Inspection& inspection) override {
        management::CensusCursor& from = inspection.query.from;
        for (auto& [id, connection] : connections_.from(from.connection)) {
            if (id != from.connection) from = {from.shard, id};
            if (inspection.is_full() || !connection.inspect(inspection, options_.address.port))
                return false;
        }
        return true;
    }
    void count(management::Node& node) const override {
        node.connections = static_cast<uint64_t>(parts_.metrics.connections.value());
        node.channels = static_cast<uint64_t>(parts_.metrics.channels.value());
    }

    // Waits until the sessions have run their last steps and requeued their messages.
    port::Task<> close() override {
        listener_.reset();
        for (Connection& connection : connections_.all())
            connection.shut_down("this node is stopping; connect to another one");
        co_await edge::drain_while(parts_.gateway, [this] {
            return std::ranges::any_of(parts_.owners, [](const auto& one) {
                return one.second.dispatchers.holders.has_sessions();
            });
        });
        for (auto& [group, owner] : parts_.owners)
            owner.dispatchers.holders.release();
    }

private:
    void accept(std::unique_ptr<port::Connection> socket) {
        if (!connections_.make_room()) {
            parts_.gateway.recorder.count_limit("amqp-connections-max");
            return parts_.metrics.errors.add();
        }
        connections_.add(parts_, std::move(socket));
    }

    const Options options_;
    AmqpParts parts_;
    edge::Connections<Connection> connections_{
        parts_.gateway.shard, options_, {kConnectionsMax, milliseconds(500)}};
    std::unique_ptr<port::Listener> listener_;
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<AmqpDoor>(gateway, std::move(options));
}

}  // namespace asterias::edge_amqp
