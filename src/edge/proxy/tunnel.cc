#include "edge/proxy/tunnel.h"

namespace asterias::edge_proxy {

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

}  // namespace asterias::edge_proxy
