#include "edge/zookeeper/connection.h"

#include "base/ascii.h"
#include "edge/shared/gateway.h"
#include "edge/zookeeper/words.h"

namespace asterias::edge_zookeeper {
namespace {

constexpr size_t kQueuedBytesMost = 256 * 1024;
// The copy of a znode also has its ACL and its Stat, so it is longer than a SetData.
constexpr size_t kCopyMarginBytes = zk::kAclBytesMax + 2 * zk::kStatBytes;

}  // namespace

Connection::Connection(DoorParts& parts, std::unique_ptr<port::Connection> socket,
                       std::function<void()> destroy)
    : parts_(parts),
      socket_(std::move(socket)),
      peer_(socket_->peer()),
      destroy_(std::move(destroy)),
      began_(parts.gateway.now()),
      last_progress_(began_) {
    parts_.metrics.connections.add(1);
    socket_->start(*this);
}

Connection::~Connection() {
    parts_.buffers_bytes -= counted_bytes_;
    parts_.metrics.connections.add(-1);
}

port::Consumed Connection::on_data(const Bytes& available) {
    last_progress_ = parts_.gateway.now();
    port::Consumed taken;
    while (!is_closed() && !must_pause() && available.size() - taken.bytes >= zk::kLengthBytes) {
        const std::string_view rest = available.view().substr(taken.bytes),
                               start = rest.substr(0, zk::kLengthBytes);
        const size_t length = from_big_endian(start), whole = zk::kLengthBytes + length;
        if (!session_ && is_word(start)) {
            take_word(start);
            taken.bytes = available.size();
        } else if (!session_ && length > kLoginBytesMax) {
            fail("its first packet is no handshake of ZooKeeper");
        } else if (length > parts_.options.request_bytes_max + kCopyMarginBytes) {
            fail(kRequestTooLarge);
        } else if (rest.size() < whole) {
            // The buffer grows with the bytes received, not with the length that the packet claims.
            taken.wanted = std::min(whole, rest.size() + rest.size() / 4 + 1);
            break;
        } else {
            const Bytes packet = available.slice(taken.bytes + zk::kLengthBytes, length);
            taken.bytes += whole;
            session_ ? session_->take(packet) : take_handshake(packet);
        }
    }
    unfinished_bytes_ = available.size() - taken.bytes;
    // The pause comes first, so that the socket shows the rest again if the session makes room.
    recount();
    if (session_) session_->resume();
    return taken;
}

bool Connection::must_pause() const {
    return session_ ? session_->queued_bytes() > (is_crowded() ? 0 : kQueuedBytesMost)
                    : has_greeted_;
}

void Connection::recount() {
    if (is_closed()) return;
    const bool pauses = must_pause();
    if (pauses != is_paused_) socket_->pause_reading(is_paused_ = pauses);
    parts_.buffers_bytes -= counted_bytes_;
    counted_bytes_ =
        unfinished_bytes_ + socket_->unsent() + (session_ ? session_->held_bytes() : 0);
    parts_.buffers_bytes += counted_bytes_;
    if (counted_bytes_ <= kSmallBytes) return;
    // Clients that have not logged in may use only a quarter of the buffers.
    if (parts_.buffers_bytes > parts_.buffers_bytes_max / (give_way() ? 4 : 1))
        return fail("the buffers of this node are full (zookeeper-buffers-bytes-max)");
    if (socket_->unsent() > kSmallBytes) socket_->drain_to(kSmallBytes);
}

bool Connection::has_room() const {
    return socket_->unsent() <= (is_crowded() ? kSmallBytes : port::kHighOutputMark);
}

void Connection::on_drained() {
    if (session_) session_->resume();
}

void Connection::take_word(std::string_view word) {
    has_greeted_ = true;
    answer_word(parts_, std::string(word), [this, self = anchor_.weak()](const std::string& text) {
        if (!self.get() || is_closed()) return;
        socket_->out().append(text);
        close();
    });
}

void Connection::take_handshake(const Bytes& packet) {
    has_greeted_ = true;
    auto sent = zk::read_handshake(packet, zk::From::Client);
    if (!sent) return fail("its handshake is malformed");
    if (const std::string_view why = parts_.obstacle(); !why.empty()) return fail(why);
    const edge::Gateway& gateway = parts_.gateway;
    const Duration wanted =
        std::max<Duration>(milliseconds(sent->timeout_ms), parts_.options.timeout_min);
    sent->timeout_ms =
        static_cast<int32_t>(std::min(wanted, parts_.options.timeout_max) / milliseconds(1));
    if (const edge::Guard* guard = gateway.options.guard; guard && sent->session == 0)
        sent->password =
            Bytes::copy(from_hex(guard->random_digits(2 * zk::kPasswordBytes)).value());
    const zk::Attach wish{sent->session,      sent->password, sent->timeout_ms,  sent->last_zxid,
                          gateway.about.node, peer_.address,  parts_.uptime_ms()};
    parts_.backend.run(zk::command_of(zk::Call::Attach, wish),
                       [this, self = anchor_.weak(), handshake = *sent,
                        asked = gateway.now()](const kv::Reply& reply) {
                           if (self.get() && !is_closed()) on_attached(handshake, asked, reply);
                       });
}

void Connection::on_attached(zk::Handshake handshake, Instant asked, const kv::Reply& reply) {
    const auto attached = kv::answer_in<zk::Attached>(reply);
    if (!attached) return fail(reply.text.view());
    if (attached->session == 0) {
        const zk::Handshake expired{.has_read_only_flag = handshake.has_read_only_flag};
        socket_->out().append(packet_of(expired, zk::From::Server));
        return close();
    }
    const bool is_new = std::exchange(handshake.session, attached->session) == 0;
    if (is_new) handshake.last_zxid = attached->attachment;
    last_progress_ = parts_.gateway.now();
    session_.emplace(parts_, *this, handshake, *attached, asked);
    if (!is_new && !session_->is_fresh())
        return fail("the leader has confirmed its session too late");
    socket_->out().append(packet_of(handshake, zk::From::Server));
    recount();
}

void Connection::send(int32_t xid, const zk::Answer& answer) {
    constexpr size_t kHeaderBytes = 16;
    if (is_closed()) return;
    Chain& out = socket_->out();
    uint8_t* header = out.extend(zk::kLengthBytes + kHeaderBytes);
    write_big_endian(header, kHeaderBytes + answer.body.size(), 4);
    write_big_endian(header + 4, static_cast<uint32_t>(xid), 4);
    write_big_endian(header + 8, static_cast<uint64_t>(answer.zxid), 8);
    write_big_endian(header + 16, static_cast<uint32_t>(answer.code), 4);
    out.append(answer.body.view());
    if (xid != zk::kEventXid) last_progress_ = parts_.gateway.now();
}

void Connection::tick() {
    const Instant now = parts_.gateway.now();
    if (give_way() && now - began_ > kLoginTime) {
        if (session_) session_->report_missing_login();
        return fail("it has not logged in within 30 s (zookeeper-login-timeout)");
    }
    if (session_ && now - last_progress_ > session_->timeout())
        return fail("it has made no progress within the timeout of its session");
    if (session_ && !parts_.obstacle().empty()) return fail(parts_.obstacle());
    recount();
}

edge::Sighting Connection::sighting() const {
    if (!session_) return {peer_, began_};
    const PathRights* rights = session_->login().rights();
    return {peer_, began_, rights ? rights->user().shown_name() : "", {}, session_->describe()};
}

void Connection::review_user() {
    if (session_ && !session_->review_user())
        fail("the users have changed, and it must log in again");
}

// Some clients send CloseSession, and close their socket without waiting for the response.
void Connection::on_end_of_stream() {
    if (session_) return session_->end_after_queue();
    if (!has_greeted_) close();
}

void Connection::fail(std::string_view why) {
    if (is_closed()) return;
    edge::Gateway& gateway = parts_.gateway;
    parts_.metrics.errors.add();
    gateway.recorder.count_refusal(why);
    if (!parts_.last_logged || gateway.now() - *parts_.last_logged >= seconds(1)) {
        parts_.last_logged = gateway.now();
        gateway.log.named("zookeeper")
            .info("the client at " + peer_.address + " is disconnected: " + std::string(why));
    }
    // A client that does not read must not keep its responses in memory.
    socket_->unsent() > kSmallBytes ? std::exchange(destroy_, {})() : close();
    parts_.buffers_bytes -= std::exchange(counted_bytes_, 0);
}

void Connection::close() {
    if (is_closed()) return;
    socket_->close_after_flush();
    std::exchange(destroy_, {})();
}

}  // namespace asterias::edge_zookeeper
