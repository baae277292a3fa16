#include "edge/proxy/http2/trunk.h"

#include <algorithm>

#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {
namespace {

constexpr size_t kUsualStreams = 100;  // RFC 9113, section 6.5.2, recommends at least so many
constexpr Duration kSilenceMax = seconds(2), kCancellationsPeriod = seconds(30);

Error unused() { return {Errc::Closed, "the connection is not needed"}; }

}  // namespace

Trunk::Trunk(ProxyParts& parts, Link::PoolAddress place, size_t expected)
    : Multiplexer(parts.shard, http2::Endpoint::Role::Client),
      parts_(parts),
      place_(std::move(place)),
      expected_(expected),
      used_(parts.now()),
      patience_(parts.shard) {}

void Trunk::connect(TargetPtr target, std::string preamble) {
    is_private_ = !preamble.empty();
    is_encrypted_ = target->policy.tls.has_value();
    parts_.scope.spawn("proxy.dial_http2", dial(parts_, lifetime_.weak(), std::move(target),
                                                {place_.host, place_.port}, std::move(preamble)));
}

// `parts` must outlive the task, which runs in its scope.
port::Task<> Trunk::dial(ProxyParts& parts, edge::Weak<Trunk> self, TargetPtr target,
                         port::Address address, std::string preamble) {
    const route::Policy& policy = target->policy;
    auto made = co_await connect_to(parts, policy, address, preamble, true);
    Trunk* trunk = self.get();
    if (!trunk || trunk->is_closed_) co_return;
    if (!made) {
        trunk->close(made.error());
        co_return;
    }
    trunk->socket_ = std::move(*made);
    trunk->socket_->start(*trunk);
    trunk->attach(*trunk->socket_);
    trunk->patience_.start(policy.connect_timeout, [trunk] {
        trunk->close({Errc::Timeout, "it has not begun HTTP/2 within connect-timeout"});
    });
}

// Servers close a connection that has many resets, which would end the requests of other clients.
bool Trunk::has_room() const {
    if (!is_ready_) return waiting_.size() < expected_;
    if (cancellations_ >= kCancellationsMax && parts_.now() < counted_until_) return false;
    return !is_doubted_ && users_.size() < state().capacity();
}

void Trunk::join(TrunkUser& user) { is_ready_ ? user.on_trunk_ready() : waiting_.push_back(&user); }

http2::StreamId Trunk::open(TrunkUser& user, std::string head, bool has_body) {
    const http2::StreamId stream = endpoint().request(std::move(head), is_encrypted_, has_body);
    users_[stream] = &user;
    if (!silent_since_) silent_since_ = parts_.now();
    return stream;
}

// A connection whose packets are lost would swallow every further request. A PING could tell, but
// servers of gRPC punish frequent ones. So a silent trunk only gets no new users.
void Trunk::leave(TrunkUser& user, http2::StreamId stream) {
    used_ = parts_.now();
    if (stream == 0) std::erase(waiting_, &user);
    if (users_.erase(stream) == 0) return;
    is_doubted_ = is_doubted_ || (silent_since_ && used_ - *silent_since_ > kSilenceMax);
    if (used_ >= counted_until_) {
        counted_until_ = used_ + kCancellationsPeriod;
        cancellations_ = 0;
    }
    if (state().is_open(stream)) ++cancellations_;
    endpoint().reset(stream, http2::Code::Cancel);
}

port::Consumed Trunk::on_data(const Bytes& available) {
    silent_since_.reset();
    is_doubted_ = false;
    return Multiplexer::on_data(available);
}

void Trunk::on_event(const http2::Event& event) {
    const auto found = users_.find(event.stream);
    if (found != users_.end()) found->second->on_stream(event);
}

void Trunk::on_flushed() {
    if (state().is_over())
        return close({Errc::Closed, state().has_settings() ? "it has ended the HTTP/2 connection"
                                                           : "it does not speak HTTP/2"});
    if (!is_ready_ && state().has_settings()) {
        if (state().capacity() == 0) return close({Errc::Closed, "it takes no streams"});
        is_ready_ = true;
        expected_ = state().capacity();
        patience_.cancel();
        while (!waiting_.empty()) {
            TrunkUser* user = waiting_.front();
            waiting_.pop_front();
            has_room() ? user->on_trunk_ready() : user->on_trunk_full();
        }
    }
    if (is_ready_ && is_idle() && !has_room()) close(unused());
}

// A user's callback may end other users, so each is looked up anew.
void Trunk::close(const Error& why) {
    if (std::exchange(is_closed_, true)) return;
    detach();
    patience_.cancel();
    parts_.trunks.retire(*this);
    while (!waiting_.empty()) {
        TrunkUser* user = waiting_.front();
        waiting_.pop_front();
        user->on_unreachable(why, socket_ != nullptr);
    }
    while (!users_.empty()) {
        const auto one = users_.extract(users_.begin());
        one.mapped()->on_stream({http2::Event::Kind::Closed, one.key(), why.describe()});
    }
}

Trunk* Trunks::find(std::string_view host, uint16_t port, std::string_view trust) const {
    for (auto [at, end] = trunks_.equal_range(Link::ByPlace::Key(port, host, trust)); at != end;
         ++at)
        if (at->second->has_room()) return at->second.get();
    return nullptr;
}

Trunk& Trunks::add(const Link::PoolAddress& place) {
    const auto other = trunks_.find(place);
    const size_t expected = other == trunks_.end() ? kUsualStreams : other->second->expected_;
    return *trunks_.emplace(place, std::make_unique<Trunk>(parts_, place, expected))->second;
}

void Trunks::retire(const Trunk& trunk) {
    auto at = trunks_.lower_bound(trunk.place_);
    while (at->second.get() != &trunk)
        ++at;
    if (retired_.empty())
        parts_.shard.post([weak = anchor_.weak()] {
            if (weak.get()) weak.get()->retired_.clear();
        });
    retired_.push_back(std::move(at->second));
    trunks_.erase(at);
}

bool Trunks::close_one() {
    const auto idle =
        std::ranges::find_if(trunks_, [](const auto& one) { return one.second->is_idle(); });
    if (idle == trunks_.end()) return false;
    idle->second->close(unused());
    return true;
}

// A trunk that began with a PROXY header serves only one client, which may be gone.
bool Trunks::sweep() {
    for (auto at = trunks_.begin(); at != trunks_.end();) {
        Trunk& trunk = *(at++)->second;
        if (trunk.is_idle() && (trunk.is_private_ || parts_.now() - trunk.used_ > kIdleTimeMax))
            trunk.close(unused());
    }
    return !trunks_.empty();
}

}  // namespace asterias::edge_proxy
