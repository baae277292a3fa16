#include "edge/etcd/door.h"

#include <algorithm>

#include "edge/shared/connections.h"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"
#include "facet/etcd/status.h"
#include "port/sync.h"

namespace asterias::edge_etcd {
namespace {

// A stream stops sending while its own or its connection's unread output exceeds these sizes.
constexpr size_t kStreamUnreadBytes = 1024 * 1024, kConnectionUnreadBytes = 8 * 1024 * 1024;
constexpr Duration kRecountDelay = milliseconds(2);

}  // namespace

Connection::Connection(EtcdParts& parts, std::unique_ptr<port::Connection> socket,
                       std::function<void()> destroy)
    : parts_(parts),
      socket_(std::move(socket)),
      peer_(socket_->peer()),
      began_(parts.gateway.now()),
      destroy_(std::move(destroy)),
      last_read_(parts.gateway.now()),
      last_request_(last_read_),
      recount_(parts.gateway.shard) {
    parts_.metrics.connections.add(1);
    socket_->start(*this);
}

Connection::~Connection() {
    calls_.clear();
    parts_.metrics.connections.add(-1);
    parts_.request_bytes -= request_bytes_;
    parts_.buffers.unread_bytes -= unread_bytes_;
}

port::Consumed Connection::on_data(const Bytes& available) {
    if (has_ended_) return {available.size(), 0};
    if (!transport_) {
        const auto is_http2 = grpc::is_http2(available.view());
        if (!is_http2) return {0, 0};
        transport_ =
            *is_http2 ? grpc::make_http2() : grpc::make_http1(parts_.options.json_bytes_max());
    }
    const size_t taken = transport_->receive(available);
    const size_t body = transport_->held_bytes();
    // A busy node reads a long body slowly, so each step of it has its own deadline.
    const bool is_step = body / kSmallBytes > body_bytes_ / kSmallBytes;
    if (is_step || !transport_->is_in_request()) last_request_ = parts_.gateway.now();
    if (is_step)
        for (auto& [stream, call] : calls_)
            call.on_body_step(last_request_);
    if (!hold(std::exchange(body_bytes_, body), body)) {
        end();
        return {available.size(), 0};
    }
    const bool waits = taken < available.size() && transport_->is_busy();
    take_events();
    // Reading pauses only if more input is waiting, so that a watch notices a disconnect.
    if (waits) socket_->pause_reading(is_paused_ = true);
    if (waits || !full_.empty() || transport_->needs_write()) flush_later();
    return {taken, 0};
}

void Connection::take_events() {
    for (const grpc::Event& event : transport_->take_events()) {
        if (event.kind == grpc::Event::Kind::Head) {
            EtcdCall& call =
                calls_.try_emplace(event.stream, *this, event.stream, event.head).first->second;
            if (is_closing_) call.fail(etcd::kStopped.status());
            if (parts_.calls > kCallsMax) {
                parts_.gateway.recorder.count_limit("etcd-calls-max");
                call.fail(etcd::kTooManyRequests.status());
            }
        } else if (const auto call = calls_.find(event.stream); call == calls_.end()) {
            continue;
        } else if (event.kind == grpc::Event::Kind::Data) {
            call->second.on_data(event.data);
        } else if (event.kind == grpc::Event::Kind::End) {
            call->second.on_end();
        } else {
            call->second.cancel();
        }
    }
}

bool Connection::hold(size_t before, size_t now) {
    request_bytes_ += now - before;
    parts_.request_bytes += now - before;
    return now <= before || request_bytes_ <= kSmallBytes ||
           parts_.request_bytes <= kBuffersBytesMax;
}

Answered<edge::User> Connection::seated(edge::User user) {
    if (!parts_.access.logins().take_seat(seat_, user, peer_)) return etcd::kTooManyRequests();
    was_admitted_ = true;
    return user;
}

void Connection::identify(const std::string& token, Done<edge::User> done) {
    const bool is_known = was_admitted_ && token == token_;
    parts_.access.identify(
        peer_, token, is_known,
        [self = anchor_.weak(), token, then = std::move(done)](Answered<edge::User> user) mutable {
            if (!self.get()) return;
            if (user) user = self.get()->seated(std::move(*user));
            if (user) {
                self.get()->token_ = token;
                self.get()->user_ = *user;
            }
            then(std::move(user));
        });
}

void Connection::review_users() {
    user_.reset();
    for (auto& [stream, call] : calls_)
        call.review_user();
}

void Connection::count_unread() {
    const size_t unread = transport_->unsent() + socket_->unsent();
    if (unread < unread_bytes_ || unread_bytes_ <= kSmallBytes) last_read_ = parts_.gateway.now();
    parts_.buffers.unread_bytes += unread - std::exchange(unread_bytes_, unread);
}

void Connection::on_recount() {
    if (!has_ended_) count_unread();
}

void Connection::on_output() {
    if (has_ended_) return;
    count_unread();
    flush_later();
}

void Connection::on_finished(grpc::StreamId stream) {
    finished_.push_back(stream);
    on_output();
}

// Watches also share a limit across connections, because one change can go to thousands of them.
bool Connection::is_full(grpc::StreamId stream) {
    const bool is_flooded = parts_.buffers.unread_bytes > 2 * parts_.buffers.bytes_max &&
                            calls_.at(stream).has_watches();
    const bool is_full = has_ended_ || is_flooded ||
                         transport_->unsent(stream) > kStreamUnreadBytes ||
                         transport_->unsent() > kConnectionUnreadBytes || !may_send(0);
    if (is_full) full_.insert(stream);
    return is_full;
}

bool Connection::may_send(size_t bytes) const {
    return parts_.buffers.unread_bytes <= parts_.buffers.bytes_max ||
           unread_bytes_ + bytes <= kSmallBytes;
}

void Connection::flush_later() {
    if (std::exchange(will_flush_, true)) return;
    parts_.gateway.shard.post([self = anchor_.weak()] {
        if (self.get()) self.get()->flush();
    });
}

// Fills the socket beyond its high-water mark, so that the socket later calls on_drained().
void Connection::flush() {
    will_flush_ = false;
    if (has_ended_) return;
    if (const size_t unsent = socket_->unsent(); unsent <= port::kHighOutputMark)
        transport_->write(socket_->out(), port::kHighOutputMark + 1 - unsent);
    take_events();
    for (; !finished_.empty(); finished_.pop_back()) {
        calls_.erase(finished_.back());
        full_.erase(finished_.back());
    }
    count_unread();
    // The socket writes later in this turn, and reports no progress below its high-water mark.
    if (socket_->unsent() > kSmallBytes && !recount_.running())
        recount_.start(kRecountDelay, [this] { on_recount(); });
    if (transport_->is_over() || (is_closing_ && calls_.empty() && transport_->unsent() == 0))
        return close();
    const bool is_blocked = socket_->unsent() > port::kHighOutputMark;
    if (const bool pauses = is_blocked || (is_paused_ && transport_->is_busy());
        pauses != std::exchange(is_paused_, pauses))
        socket_->pause_reading(pauses);
    if (full_.empty()) return;
    for (const grpc::StreamId stream : std::exchange(full_, {}))
        if (const auto call = calls_.find(stream); call != calls_.end() && !is_full(stream))
            call->second.on_room();
}

void Connection::tick() {
    if (has_ended_) return;
    const Instant now = parts_.gateway.now();
    if (transport_ && (is_paused_ || !transport_->is_in_request())) last_request_ = now;
    if (now - last_request_ > kRequestTimeout) return end();
    if (!transport_) return;
    count_unread();
    if (parts_.buffers.unread_bytes > parts_.buffers.bytes_max &&
        now - last_read_ > kRequestTimeout)
        return end();
    for (auto& [stream, call] : calls_)
        call.tick(now);
    if (!full_.empty()) flush_later();
}

void Connection::shut_down() {
    if (has_ended_ || std::exchange(is_closing_, true)) return;
    if (!transport_) return end();
    transport_->shut_down();
    for (auto& [stream, call] : calls_)
        call.wind_up();
    flush_later();
}

void Connection::close() {
    if (has_ended_) return;
    socket_->close_after_flush();
    end();
}

void Connection::end() {
    if (std::exchange(has_ended_, true)) return;
    destroy_();
}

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
    bool give_way() override { return connections_.give_way(); }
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
