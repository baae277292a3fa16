#include "runtime/epoll/client_memory.h"

#include <algorithm>
#include <sys/ioctl.h>

#include "runtime/epoll/net.h"

namespace asterias::runtime {
namespace {

constexpr size_t kGrantBytes = size_t{1024} * 1024;
constexpr size_t kLightBytes = size_t{16} * 1024;
// The heartbeats of AMQP and MQTT are no longer than this, and so they never wait.
constexpr size_t kHeartbeatBytes = 8, kTlsRecordOverhead = 29;
constexpr uint8_t kExchangesToEstablish = 8;  // more than the handshake of any protocol
constexpr Duration kGrantLook = milliseconds(50);
constexpr Duration kGrantIdle = milliseconds(100);  // a command may block for ever
constexpr Duration kGrantTurn = seconds(1);

Gauge* pool_gauge(EpollShard& shard, const char* label) {
    return &shard.common().registry.gauge(
        "asterias_net_client_bytes",
        "Memory that is held or reserved for the requests and replies of clients.", label);
}

}  // namespace

ClientMemory::ClientMemory(EpollShard& shard)
    : shard_(shard),
      options_(shard.common().options),
      pools_{pool_gauge(shard, "clients=\"new\""), pool_gauge(shard, "clients=\"established\"")},
      all_waiting_(shard.common().registry.gauge(
          "asterias_net_memory_waiting_clients",
          "Connections that are not read until clients hold less memory.")),
      waits_(shard.common().registry.counter("asterias_net_memory_waits_total",
                                             "Times that a connection had to wait for memory.")),
      closed_(shard.common().registry.counter(
          "asterias_net_memory_closed_total",
          "Connections closed because they held memory that others needed.")) {}

ClientMemory::~ClientMemory() {
    if (timer_) shard_.timers().cancel(timer_);
}

// The server of a transfer holds about one chunk beside the bytes in the socket.
size_t ClientMemory::held_by(const Socket& socket) {
    size_t bytes = socket.unsent() + socket.rest_.size();
    if (socket.claim_.kind == ClientKind::Transfers)
        bytes += std::min(4 * socket.unsent() + socket.claim_.received, kGrantBytes);
    return bytes > kLightBytes ? bytes : 0;
}

size_t ClientMemory::input_of(const Socket& socket) {
    int in_kernel = 0;
    ::ioctl(socket.fd_.get(), FIONREAD, &in_kernel);
    return static_cast<size_t>(in_kernel) + socket.rest_.size();
}

bool ClientMemory::waits_for_client(const Socket& socket) {
    if (held_by(socket) == 0) return false;
    return socket.blocked_ || (!socket.paused_ && !socket.readable_ && !socket.claim_.waiting);
}

size_t ClientMemory::used() const {
    return static_cast<size_t>(pools_[0]->value() + pools_[1]->value());
}

bool ClientMemory::has_room(size_t pool) const {
    const size_t most = options_.client_bytes_max / (is_pressed_ ? 2 : 1);
    return used() < most || static_cast<size_t>(pools_[pool]->value()) < most / 4;
}

bool ClientMemory::may_read(Socket& socket) {
    Claim& claim = socket.claim_;
    if (claim.kind == ClientKind::Probes || std::exchange(claim.is_let_in, false)) return true;
    const bool is_established = claim.exchanges == kExchangesToEstablish;
    if (!claim.holding && !claim.waiting) claim.pool = is_established ? 1 : 0;
    const size_t held = held_by(socket);
    const bool is_light = is_established && !claim.is_heavy && held == 0;
    if (waiting_[claim.pool].empty() && has_room(claim.pool)) {
        if (!is_light && !claim.granted) grant(socket);
        return true;
    }
    if (claim.waiting) return false;
    // A request that has begun frees its memory only by arriving, and its server has a deadline.
    const bool has_begun = !is_light && claim.received > 0 && claim.received < 2 * kGrantBytes;
    if ((held > 0 || has_begun) && socket.unsent() <= kLightBytes) return true;
    if (claim.granted && held <= kGrantBytes && shard_.now() - *claim.granted < kGrantTurn)
        return true;
    const size_t heartbeat = kHeartbeatBytes + (socket.encrypted() ? kTlsRecordOverhead : 0);
    if (input_of(socket) <= (is_light ? kLightBytes : heartbeat)) return true;
    claim.granted.reset();
    count(socket);
    Sockets& queue = waiting_[claim.pool];
    if (queue.empty()) let_in_at_[claim.pool] = shard_.now();
    claim.waiting = queue.insert(queue.end(), &socket);
    all_waiting_.add(1);
    waits_.add();
    return false;
}

void ClientMemory::on_received(Socket& socket, size_t bytes) {
    Claim& claim = socket.claim_;
    claim.progress = shard_.now();
    claim.received += bytes;
    claim.sent = 0;
    claim.is_heavy |= bytes > kLightBytes;
}

void ClientMemory::on_sent(Socket& socket, size_t bytes) {
    Claim& claim = socket.claim_;
    claim.progress = shard_.now();
    claim.sent += bytes;
    if (socket.unsent() == 0) {
        claim.is_heavy = claim.sent + claim.received > kLightBytes;
        if (std::exchange(claim.received, 0) > 0 && claim.exchanges < kExchangesToEstablish)
            ++claim.exchanges;
        // The head of a download leaves before its body is fetched.
        const bool goes_on =
            claim.kind == ClientKind::Transfers || socket.readable_ || !socket.rest_.empty();
        if (!goes_on) claim.granted.reset();
    }
    count(socket);
}

void ClientMemory::count(Socket& socket) {
    if (socket.failure_ || socket.stage_ == Socket::Stage::Closed) return forget(socket);
    const size_t held = held_by(socket);
    if (held > socket.claim_.charged)
        reply_bytes_ =
            std::min(std::max(reply_bytes_, socket.unsent()), options_.client_bytes_max / 8);
    charge(socket, socket.claim_.granted ? std::max({held, kGrantBytes, reply_bytes_}) : held);
}

void ClientMemory::charge(Socket& socket, size_t bytes) {
    Claim& claim = socket.claim_;
    const size_t before = std::exchange(claim.charged, bytes);
    if (bytes == before) return;
    pools_[claim.pool]->add(static_cast<int64_t>(bytes - before));
    own_bytes_ += bytes - before;
    has_grown_ |= bytes > before;
    if (before == 0) {
        claim.holding = holding_.insert(holding_.end(), &socket);
        claim.progress = shard_.now();
    }
    if (bytes == 0 && claim.holding) holding_.erase(*claim.holding);
    if (bytes == 0) claim.holding.reset();
}

void ClientMemory::forget(Socket& socket) {
    stop_waiting(socket);
    socket.claim_.granted.reset();
    charge(socket, 0);
}

void ClientMemory::grant(Socket& socket) {
    reply_bytes_ -= reply_bytes_ / 32;
    socket.claim_.granted = shard_.now();
    count(socket);
}

void ClientMemory::stop_waiting(Socket& socket) {
    const auto place = std::exchange(socket.claim_.waiting, std::nullopt);
    if (!place) return;
    waiting_[socket.claim_.pool].erase(*place);
    all_waiting_.add(-1);
}

// The oldest and the newest take turns, so a client that comes after a flood need not outwait it.
void ClientMemory::let_in(size_t pool) {
    takes_newest_[pool] = !takes_newest_[pool];
    Socket& socket = *(takes_newest_[pool] ? waiting_[pool].back() : waiting_[pool].front());
    let_in_at_[pool] = shard_.now();
    stop_waiting(socket);
    grant(socket);
    socket.claim_.is_let_in = true;
    socket.call_again();
}

void ClientMemory::end_turn() {
    if (holding_.empty() && waiting_[0].empty() && waiting_[1].empty()) return;
    if (std::exchange(has_grown_, false)) shed();
    for (const size_t pool : {1u, 0u})
        while (!waiting_[pool].empty() && has_room(pool))
            let_in(pool);
    if (!timer_) timer_ = shard_.timers().after(kGrantLook, [this] { look(); });
}

void ClientMemory::look() {
    timer_ = {};
    const Instant now = shard_.now();
    is_pressed_ = used() > options_.client_bytes_max / 4 && options_.is_memory_short();
    const Duration grant_idle_max = is_pressed_ ? kGrantTurn : kGrantIdle;
    for (auto next = holding_.begin(); next != holding_.end();) {
        Socket& socket = **next++;
        Claim& claim = socket.claim_;
        // A server that has paused a stream still holds what it has taken from it.
        const bool is_held_up = socket.paused_ && socket.long_receive_ && !socket.blocked_;
        if (is_held_up) claim.progress = now;
        const Duration idle = now - claim.progress;
        if (idle > kClientStallTime && all_waiting_.value() > 0 && waits_for_client(socket)) {
            close(socket,
                  "it made no progress while others waited for its memory (client-stall-timeout)");
        } else if (claim.granted && std::min(idle, now - *claim.granted) > grant_idle_max) {
            claim.granted.reset();
            count(socket);
        }
    }
    // Those who hold the memory may wait for a command of one who waits here.
    for (const size_t pool : {1u, 0u})
        if (!waiting_[pool].empty() && now - let_in_at_[pool] > kGrantTurn) let_in(pool);
}

void ClientMemory::shed() {
    const size_t most = options_.client_bytes_max + options_.client_bytes_max / 2;
    const auto is_over = [&] { return used() > most && own_bytes_ > most / options_.shards; };
    if (!is_over() || !options_.is_memory_short()) return;
    const auto has_share = [this](const Socket& socket) {
        return static_cast<size_t>(pools_[socket.claim_.pool]->value()) <=
               options_.client_bytes_max / 4;
    };
    holding_.sort(
        [](const Socket* a, const Socket* b) { return a->claim_.progress < b->claim_.progress; });
    for (auto next = holding_.begin(); next != holding_.end() && is_over();)
        if (Socket& socket = **next++; waits_for_client(socket) && !has_share(socket))
            close(socket, "clients hold more memory than the node has for them (client-bytes-max)");
}

void ClientMemory::close(Socket& socket, const char* why) {
    closed_.add();
    if (uint64_t held_back = 0; gate_.open(shard_.now(), held_back))
        shard_.log().warn("closed the connection of " + socket.peer_.address + ", which held " +
                          std::to_string(held_by(socket)) + " bytes: " + why + ". " +
                          std::to_string(held_back) + " more are not shown");
    socket.fail({Errc::Limit, why});
    forget(socket);
}

}  // namespace asterias::runtime
