#include "edge/proxy/door.h"

#include "edge/names/feature.h"
#include "edge/proxy/call.h"
#include "edge/proxy/exchange.h"
#include "edge/proxy/heads.h"
#include "edge/proxy/session.h"

namespace asterias::edge_proxy {

// One connection of a TCP route. Each side can stop sending and continue to read. Threading: one
// shard.
class Tunnel final : public Guest, private port::ConnectionHandler, private Receiver {
public:
    Tunnel(ProxyParts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
           RoutePtr route);
    ~Tunnel() override;

    std::optional<edge::Sighting> sighting() const override {
        return edge::Sighting{
            connection_->peer(), began_, {}, {}, "TCP port " + std::to_string(route_->port)};
    }
    // A tunnel has no request boundary to wait for, so it ends at once.
    void finish() override { end(); }

private:
    void connect();
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { exchange_.end_request(); }
    void on_closed(const Error&) override { end(); }
    void on_drained() override;

    void on_head(const http::Message&, std::string_view) override;
    void on_piece(const Bytes& piece) override;
    void on_half_closed() override { connection_->end_output(); }
    void on_room() override { connection_->pause_reading(false); }
    void on_end() override;
    void on_failure(const Refusal& refusal) override;
    void refuse(std::string_view cause);
    void end();

    ProxyParts& parts_;
    const uint64_t id_;
    const Instant began_ = parts_.now();
    const std::unique_ptr<port::Connection> connection_;
    const RoutePtr route_;
    const std::string address_;
    Exchange exchange_{parts_, *this};
    std::unique_ptr<Access> access_;  // only for an access log in JSON
    bool is_flushing_ = false, has_ended_ = false;
    edge::Timer patience_{parts_.shard};
    edge::Anchor<Tunnel> anchor_{*this};
};

namespace {

constexpr Duration kListenAgain = seconds(1), kRefreshAfter = milliseconds(1);

class Door final : public edge::Door {
public:
    Door(edge::Gateway& gateway, Options options) : parts_{gateway, std::move(options)} {
        edge::set_proxy(gateway, std::bind_front(start_command, std::ref(parts_)));
    }
    ~Door() override { edge::set_proxy(parts_.gateway, nullptr); }

    Result<void> listen() override;
    port::Address address() const override { return sockets_.front()->address(); }
    size_t connections() const override { return parts_.descriptors(); }
    void list(edge::Roll& roll) override {
        roll.take(std::ranges::subrange(parts_.guests.lower_bound(roll.from), parts_.guests.end()));
    }
    bool give_way() override { return parts_.close_idle(); }
    void tune() override {
        for (auto& [id, guest] : parts_.guests)
            guest->review();
    }
    port::Task<> close() override;

private:
    struct TcpPort {
        RoutePtr route;
        std::unique_ptr<port::Listener> listener;
    };
    void read_rules();
    void open_ports();
    Result<std::unique_ptr<port::Listener>> listen_for(const Route& route);
    Result<std::unique_ptr<port::Listener>> listen_for(const Listener& listener);
    void accept(const Listener* listener, std::unique_ptr<port::Connection> connection);
    void accept_tcp(uint16_t number, std::unique_ptr<port::Connection> connection);

    std::vector<Listener> listeners_;  // the sessions in `parts_` point to them
    ProxyParts parts_;
    std::vector<std::unique_ptr<port::Listener>> sockets_;
    std::map<uint16_t, TcpPort> ports_;
    std::optional<names::View::Watcher> watcher_;
    edge::Timer listening_{parts_.shard}, refreshing_{parts_.shard};
};

Result<void> Door::listen() {
    listeners_ = TRY(listeners_of(parts_.options));
    for (const Listener& listener : listeners_) {
        auto socket = listen_for(listener);
        if (!socket && listener.name != kDefaultListener)
            socket.error().context += " (" + listener.name + " in proxy-listeners)";
        if (!socket) return std::unexpected(socket.error());
        sockets_.push_back(std::move(*socket));
    }
    if (parts_.gateway.about.names) read_rules();
    return {};
}

Result<std::unique_ptr<port::Listener>> Door::listen_for(const Listener& listener) {
    edge::DoorOptions own = parts_.options;
    own.address = listener.address;
    edge::Acceptor acceptor{std::bind_front(&Door::accept, this, &listener)};
    acceptor.is_never_encrypted = listener.tls == Listener::Tls::Never;
    acceptor.offers_http2 = true;
    acceptor.certificates = parts_.certificates;
    acceptor.serves_sites = listener.tls == Listener::Tls::Always;
    if (listener.tls == Listener::Tls::IfAsked)
        acceptor.encrypted = std::bind_front(&Door::accept, this, &listener);
    return own.listener(parts_.shard, std::move(acceptor));
}

void Door::read_rules() {
    names::View& view = *parts_.gateway.about.names;
    watcher_.reset();
    watcher_.emplace(view, std::string(names::kRulesTopic), [this] { read_rules(); });
    parts_.targets.doubt_all();
    if (parts_.sweeper.running())
        refreshing_.start(kRefreshAfter, [this] { parts_.targets.refresh(parts_.now()); });
    // A copy that is still being loaded has routes without their instances, and lacks others.
    if (sockets_.empty() || parts_.has_no_copy()) return;
    const auto texts =
        view.read([](const names::Copy& copy) { return Table::texts_in(copy.directory); });
    parts_.board.note(admin::FindingCode::RouteInvalid, parts_.table.replace(texts, listeners_),
                      "Change or remove the route with asterias route.");
    open_ports();
}

// Opens and closes ports to match the routes. Connections of a closed port stay open.
void Door::open_ports() {
    const auto& wanted = parts_.table.ports();
    std::erase_if(ports_, [&](const auto& open) {
        const auto found = wanted.find(open.first);
        return found == wanted.end() || found->second->tls != open.second.route->tls ||
               found->second->http2 != open.second.route->http2;
    });
    std::string trouble;
    for (const auto& [number, route] : wanted) {
        TcpPort& own = ports_[number];
        own.route = route;
        if (own.listener) continue;
        if (auto listener = listen_for(*route))
            own.listener = std::move(*listener);
        else
            trouble = "cannot open the port of the " + route->key + ": " + listener.error().context;
    }
    parts_.board.note(
        admin::FindingCode::RoutePortUnavailable, trouble,
        "Free the port or choose another one. Nodes on one machine need proxy-tcp-offset.");
    if (!trouble.empty()) listening_.start(kListenAgain, [this] { open_ports(); });
}

Result<std::unique_ptr<port::Listener>> Door::listen_for(const Route& route) {
    if (route.port + parts_.options.tcp_offset > UINT16_MAX)
        return fail(Errc::InvalidArgument, "with proxy-tcp-offset it is above 65535");
    edge::DoorOptions own = parts_.options;
    own.address.port = static_cast<uint16_t>(route.port + parts_.options.tcp_offset);
    // The system would let both sockets share the address, and divide the clients between them.
    for (const Listener& listener : listeners_)
        if (listener.address == own.address)
            return fail(Errc::AlreadyExists, "the listener " + listener.name + " has that port");
    const auto& taken = parts_.board.taken_ports;
    if (const auto found = taken.find(own.address.port); found != taken.end())
        return fail(Errc::AlreadyExists,
                    "the node has that port from its setting " + found->second);
    edge::Acceptor acceptor{std::bind_front(&Door::accept_tcp, this, route.port)};
    acceptor.is_never_encrypted = !route.tls;
    acceptor.offers_http2 = route.http2;
    acceptor.certificates = parts_.certificates;
    if (route.tls) {
        acceptor.encrypted = std::move(acceptor.accept);
        acceptor.accept = [](std::unique_ptr<port::Connection>) {};
    }
    return own.listener(parts_.shard, std::move(acceptor));
}

void Door::accept(const Listener* listener, std::unique_ptr<port::Connection> connection) {
    // Until the node has a certificate, a listener with TLS serves no client.
    if (listener->tls == Listener::Tls::Always && !connection->peer().is_encrypted) return;
    if (parts_.make_room()) {
        const uint64_t id = ++parts_.last_guest;
        parts_.guests.emplace(
            id, std::make_unique<Session>(parts_, id, std::move(connection), *listener));
        return;
    }
    const Refusal refusal = not_sent(503, "busy", "this node has no file descriptor left");
    std::string answer;
    write_refusal(answer, refusal);
    connection->out().append(
        std::string_view(answer.append("Connection: close\r\n\r\n").append(body_of(refusal))));
    connection->close_after_flush();
}

void Door::accept_tcp(uint16_t number, std::unique_ptr<port::Connection> connection) {
    const auto open = ports_.find(number);
    if (open == ports_.end() || !parts_.make_room()) return;
    const uint64_t id = ++parts_.last_guest;
    parts_.guests.emplace(
        id, std::make_unique<Tunnel>(parts_, id, std::move(connection), open->second.route));
}

port::Task<> Door::close() {
    sockets_.clear();
    ports_.clear();
    listening_.cancel();
    port::Signal done(parts_.shard);
    edge::Timer patience(parts_.shard);
    for (auto& [id, guest] : parts_.guests)
        guest->finish();
    if (!parts_.guests.empty()) {
        parts_.on_empty = [&done] { done.notify(); };
        patience.start(parts_.options.drain_timeout, [&done] { done.notify(); });
        co_await done.wait();
        parts_.on_empty = nullptr;
    }
    edge::set_proxy(parts_.gateway, nullptr);
    parts_.is_closed = true;
    parts_.guests.clear();
    co_await parts_.scope.close();
}

}  // namespace

Tunnel::Tunnel(ProxyParts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
               RoutePtr route)
    : parts_(parts),
      id_(id),
      connection_(std::move(connection)),
      route_(std::move(route)),
      address_(address_of(connection_->peer())) {
    ++parts_.clients;
    parts_.board.connections.add(1);
    if (parts_.options.log_access && parts_.logs_json())
        access_ = std::make_unique<Access>(Access{.address = address_,
                                                  .protocol = "TCP",
                                                  .route = std::string(route_->name()),
                                                  .service = route_->service,
                                                  .is_encrypted = route_->tls,
                                                  .status = 0,
                                                  .began = parts_.now()});
    connection_->pause_reading(true);
    connection_->start(*this);
    const Sender sender{nullptr, address_, ""};
    std::vector<Limiter::Claim> claims;
    Limiter::add_claims(claims, route_->key, route_->limit, sender);
    if (const auto target = parts_.targets.find(route_->service, parts_.now()))
        Limiter::add_claims(claims, (*target)->key, (*target)->policy.limit, sender);
    parts_.plan_sweep();
    parts_.limiter.take(std::move(claims), [weak = anchor_.weak()](Duration wait) {
        Tunnel* self = weak.get();
        if (self && !self->has_ended_)
            wait > Duration() ? self->refuse("rate-limit") : self->connect();
    });
}

Tunnel::~Tunnel() {
    if (access_) parts_.log_access(*access_);
    --parts_.clients;
    parts_.board.connections.add(-1);
}

void Tunnel::connect() {
    auto target = parts_.targets.find(route_->service, parts_.now());
    if (!target) return refuse(target.error().cause);
    exchange_.start({.target = std::move(*target),
                     .sender = {nullptr, address_, ""},
                     .caller = route_->key,
                     .has_body = true,
                     .asks_http2 = route_->http2,
                     .client = &connection_->peer()});
}

void Tunnel::refuse(std::string_view cause) {
    if (access_) access_->error = cause;
    end();
}

void Tunnel::on_head(const http::Message&, std::string_view) {
    if (access_) access_->instance = exchange_.instance();
    on_room();
}

void Tunnel::on_failure(const Refusal& refusal) {
    if (access_) access_->error = refusal.cause;
    if (access_) access_->instance = exchange_.instance();
    exchange_.cancel();
    on_end();
}

port::Consumed Tunnel::on_data(const Bytes& available) {
    exchange_.send(available);
    if (exchange_.is_full()) connection_->pause_reading(true);
    return {available.size(), 0};
}

void Tunnel::on_piece(const Bytes& piece) {
    if (access_) access_->bytes += piece.size();
    pass_on(connection_->out(), piece);
    if (connection_->unsent() <= kWindowBytes) return;
    exchange_.pause(true);
    connection_->drain_to(kWindowBytes / 2);
}

void Tunnel::on_drained() {
    if (has_ended_) return;
    const size_t mark = is_flushing_ ? 0 : kWindowBytes / 2;
    if (connection_->unsent() > mark) return connection_->drain_to(mark);
    if (!is_flushing_) return exchange_.pause(false);
    connection_->close_after_flush();
    end();
}

void Tunnel::on_end() {
    is_flushing_ = true;
    connection_->pause_reading(true);
    patience_.start(parts_.options.idle_timeout, [this] { end(); });
    on_drained();
}

void Tunnel::end() {
    if (std::exchange(has_ended_, true)) return;
    connection_->pause_reading(true);
    exchange_.cancel();
    parts_.dismiss(id_);
}

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    if (!options.board)
        options.board = std::make_shared<Board>(gateway.registry, options.cache_bytes_max);
    return std::make_unique<Door>(gateway, std::move(options));
}

}  // namespace asterias::edge_proxy
