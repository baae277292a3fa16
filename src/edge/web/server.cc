#include "edge/web/server.h"

#include "edge/shared/gateway.h"
#include "edge/web/connection.h"

namespace asterias::edge_web {
namespace {

constexpr size_t kConnectionsMax = 16'384;  // s3-connections-max
constexpr Duration kTickInterval = seconds(1), kDrainLook = milliseconds(5);

class Server final : public edge::Door {
public:
    Server(edge::Gateway& gateway, Options options, std::unique_ptr<Handler> handler)
        : gateway_(gateway),
          parts_{gateway.shard,
                 std::move(options),
                 {gateway.shard, gateway.options.guard, "s3"},
                 std::move(handler),
                 gateway.registry.counter("asterias_s3_requests_total", "Requests on the S3 port."),
                 gateway.registry.counter(
                     "asterias_s3_failures_total",
                     "Requests on the S3 port that were answered with 500, 503 or 507."),
                 gateway.registry.counter("asterias_s3_received_bytes_total",
                                          "Bytes of bodies that the S3 port has received."),
                 gateway.registry.counter("asterias_s3_sent_bytes_total",
                                          "Bytes of bodies that the S3 port has sent."),
                 gateway.registry.gauge("asterias_s3_connections", "Connections on the S3 port."),
                 scope_},
          timer_(gateway.shard),
          scope_(gateway.shard) {}

    Result<void> listen() override {
        listener_ = TRY(
            parts_.options.listener(parts_.shard, {std::bind_front(&Server::accept, this, false),
                                                   std::bind_front(&Server::accept, this, true)}));
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void shed() override {
        if (connections_.size() > room() && !close_idle()) connections_.rbegin()->second.end();
    }
    void tune() override {
        for (auto& [id, connection] : connections_)
            connection.review_user();
    }

    port::Task<> close() override {
        listener_.reset();
        scope_.request_stop();
        for (auto& [id, connection] : connections_)
            connection.wind_up();
        const Instant end = gateway_.now() + gateway_.options.drain_timeout;
        while (scope_.active() > 0 && gateway_.now() < end)
            co_await port::sleep(parts_.shard, kDrainLook);
        for (auto& [id, connection] : connections_)
            connection.end();
        co_await scope_.close();
    }

private:
    size_t room() const { return std::min(kConnectionsMax, parts_.options.descriptors()); }

    // In a full door, the oldest connection without a request gives way.
    bool close_idle() {
        const auto idle = std::ranges::find_if(
            connections_, [](const auto& entry) { return !entry.second.is_serving(); });
        if (idle == connections_.end()) return false;
        idle->second.end();
        connections_.erase(idle);
        return true;
    }

    void accept(bool is_encrypted, std::unique_ptr<port::Connection> socket) {
        if (connections_.size() >= room() && !close_idle()) {
            parts_.failures.add();
            socket->out().append(
                "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n"
                "the port is full (s3-connections-max)\n");
            return socket->close_after_flush();
        }
        const uint64_t id = ++last_id_;
        connections_.try_emplace(id, parts_, std::move(socket), is_encrypted,
                                 [this, id] { connections_.erase(id); });
        if (!timer_.running()) timer_.start(kTickInterval, [this] { tick(); });
    }

    void tick() {
        for (auto& [id, connection] : connections_)
            connection.tick();
        if (!connections_.empty()) timer_.start(kTickInterval, [this] { tick(); });
    }

    edge::Gateway& gateway_;
    Parts parts_;
    std::map<uint64_t, Connection> connections_;
    std::unique_ptr<port::Listener> listener_;
    uint64_t last_id_ = 0;
    edge::Timer timer_;
    port::Scope scope_;  // after a crash it destroys its tasks, which use the members above
};

}  // namespace

std::unique_ptr<edge::Door> make_server(edge::Gateway& gateway, Options options,
                                        std::unique_ptr<Handler> handler) {
    return std::make_unique<Server>(gateway, std::move(options), std::move(handler));
}

}  // namespace asterias::edge_web
