#include "edge/web/server.h"

#include "edge/shared/connections.h"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"
#include "edge/web/connection.h"
#include "edge/web/limits.def"

namespace asterias::edge_web {
namespace {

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
          scope_(gateway.shard) {}

    Result<void> listen() override {
        listener_ = TRY(
            parts_.options.listener(parts_.shard, {std::bind_front(&Server::accept, this, false),
                                                   std::bind_front(&Server::accept, this, true)}));
        return {};
    }
    port::Address address() const override { return listener_->address(); }
    size_t connections() const override { return connections_.size(); }
    void list(edge::Roll& roll) override { roll.take(connections_.from(roll.from)); }
    limits::Uses uses() const override { return {{"s3-connections-max", connections()}}; }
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
        for (Connection& connection : connections_.all())
            connection.wind_up();
        co_await edge::drain_while(gateway_, [this] { return scope_.active() > 0; });
        for (Connection& connection : connections_.all())
            connection.end();
        co_await scope_.close();
    }

private:
    void accept(bool is_encrypted, std::unique_ptr<port::Connection> socket) {
        if (!connections_.make_room()) {
            parts_.failures.add();
            gateway_.recorder.count_limit("s3-connections-max");
            socket->out().append(
                "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n"
                "the port is full (s3-connections-max)\n");
            return socket->close_after_flush();
        }
        connections_.add(parts_, std::move(socket), is_encrypted);
    }

    edge::Gateway& gateway_;
    WebParts parts_;
    edge::Connections<Connection> connections_{
        parts_.shard, parts_.options, {.count_max = kConnectionsMax, .may_give_way_later = true}};
    std::unique_ptr<port::Listener> listener_;
    port::Scope scope_;  // declared last, because its tasks use the members above
};

}  // namespace

std::unique_ptr<edge::Door> make_server(edge::Gateway& gateway, Options options,
                                        std::unique_ptr<Handler> handler) {
    return std::make_unique<Server>(gateway, std::move(options), std::move(handler));
}

}  // namespace asterias::edge_web
