#include "tool/zookeeper/port.h"

#include <thread>

namespace asterias::app {
namespace {

constexpr int32_t kSessionTimeoutMs = 30'000;
constexpr size_t kResponseBytesMost = size_t{512} * 1024 * 1024;
constexpr size_t kChangedBytesMost = size_t{128} * 1024 * 1024, kChangeOverheadBytes = 128;
constexpr int32_t kPersistentRecursive = 1;
constexpr int kAttemptsMost = 40;
constexpr Duration kAttemptPause = milliseconds(500);

}  // namespace

Result<Bytes> ZooKeeperPort::read_bytes(size_t count) {
    if (received_.size() < count) {
        std::string all = received_.str();
        while (all.size() < count) {
            const std::string more = TRY(socket_.value().read());
            if (more.empty())
                return fail(Errc::Unavailable,
                            "the connection was closed; the server's log has the reason");
            all += more;
        }
        received_ = Bytes::copy(all);
    }
    return std::exchange(received_, received_.suffix(count)).slice(0, count);
}

Result<Bytes> ZooKeeperPort::read_packet() {
    const size_t length = from_big_endian(TRY(read_bytes(zookeeper::kLengthBytes)).view());
    if (length > kResponseBytesMost)
        return fail(Errc::Corrupt, "the answer is not that of a ZooKeeper server");
    return read_bytes(length);
}

Result<Bytes> ZooKeeperPort::read_response() {
    using namespace zookeeper;
    constexpr size_t kBytesBeforePath = 20;
    for (;;) {
        Bytes packet = TRY(read_packet());
        Reader in(packet);
        if (in.i32() != kEventXid) return packet;
        in.raw(kBytesBeforePath);
        const Bytes changed = in.text();
        if (!is_valid_path(changed.view()) || changed_bytes_ > kChangedBytesMost) changed_.reset();
        for (std::string_view path = changed.view(); changed_ && path != "/";
             path = parent_of(path))
            if ((*changed_)[std::string(parent_of(path))].emplace(name_of(path)).second)
                changed_bytes_ += kChangeOverheadBytes + path.size();
    }
}

Result<> ZooKeeperPort::connect() {
    using namespace zookeeper;
    received_ = {};
    changed_.reset();
    socket_.emplace(TRY(Socket::connect(address_, milliseconds(kSessionTimeoutMs), access_.tls)));
    TRY(socket_->write(packet_of({.timeout_ms = kSessionTimeoutMs}, From::Client)));
    if (read_handshake(TRY(read_packet()), From::Server).value_or(Handshake()).timeout_ms <= 0)
        return fail(Errc::Corrupt, "the server has given no session");
    was_reached_ = true;
    if (access_.password.empty()) return {};
    const Request login{kAuthXid, Op::Auth, Bytes::literal("digest"),
                        Bytes::copy(access_.user + ":" + access_.password)};
    if (TRY(exchange({login}))[0].code == Code::Ok) return {};
    return fail(Errc::Conflict, "the server has refused the login");
}

Result<std::vector<ZooKeeperPort::Response>> ZooKeeperPort::exchange(const Requests& requests) {
    if (!socket_) TRY(connect());
    std::string packets;
    for (const zookeeper::Request& request : requests)
        packets += packet_of(request);
    TRY(socket_.value().write(packets));
    std::vector<Response> responses;
    for (const zookeeper::Request& request : requests) {
        zookeeper::Reader in(TRY(read_response()));
        in.require(in.i32() == request.xid);
        responses.push_back({in.i64(), static_cast<zookeeper::Code>(in.i32()), in.rest()});
        if (!in.ok()) return fail(Errc::Corrupt, "a response is malformed");
    }
    return responses;
}

// A server that has never answered is not waited for, because its address may be wrong.
Result<std::vector<ZooKeeperPort::Response>> ZooKeeperPort::ask(const Requests& requests) {
    for (int attempt = 1;; ++attempt, std::this_thread::sleep_for(kAttemptPause)) {
        auto responses = exchange(requests);
        if (responses) return responses;
        socket_.reset();
        const auto& [code, why] = responses.error();
        if (!was_reached_ || attempt == kAttemptsMost || code == Errc::Conflict ||
            code == Errc::Corrupt)
            return fail(code, name() + ": " + why);
    }
}

Result<ZooKeeperPort::Response> ZooKeeperPort::ask(zookeeper::Op op, std::string_view path) {
    return TRY(ask({{.op = op, .path = Bytes::copy(path)}}))[0];
}

Result<std::optional<ChangedZnodes>> ZooKeeperPort::take_changes(std::string_view top) {
    using namespace zookeeper;
    if (!changed_ && can_watch_) {
        const Request watch{
            .op = Op::AddWatch, .path = Bytes::copy(top), .mode = kPersistentRecursive};
        can_watch_ = TRY(ask({watch}))[0].code == Code::Ok;
    }
    changed_bytes_ = 0;
    return can_watch_ ? std::exchange(changed_, ChangedZnodes()) : std::nullopt;
}

void ZooKeeperPort::close() {
    if (socket_) std::ignore = exchange({{.op = zookeeper::Op::CloseSession}});
    socket_.reset();
}

}  // namespace asterias::app
