#include "sim/world/talkers/keeper.h"

namespace asterias::sim {
namespace {

namespace zk = zookeeper;

constexpr int32_t kKeeperTimeoutMs = 4000;
constexpr Duration kKeeperTrust = milliseconds(kKeeperTimeoutMs) / 3 * 2;
constexpr std::string_view kKeepersRoot = "/", kKeepersLock = "/lock";

}  // namespace

Keeper::Keeper(port::Shard& shard, std::vector<port::Address> doors, Zoo& zoo, Prng prng)
    : Roamer(shard, std::move(doors), zoo.seen.strange, prng), zoo_(zoo) {
    ++zoo_.keepers;
}

void Keeper::require(bool holds, const char* what) {
    if (!holds && zoo_.breach.empty())
        zoo_.breach = "the session " + zk::hex_of(session_.session) + " " + what;
}

void Keeper::begin() {
    is_open_ = false;
    asked_.clear();
    own_data_.reset();
    if (prng_.chance(0.1)) session_.session = 0;  // the old session is left to expire
    session_.timeout_ms = kKeeperTimeoutMs;
    say(packet_of(session_, zk::From::Client));
}

void Keeper::ask(zk::Request request) {
    request.xid = ++last_xid_;
    say(packet_of(request));
    asked_.push_back({std::move(request), zoo_.seen.now(), zoo_.root_version});
}

void Keeper::step() {
    using enum zk::Op;
    if (!is_open_) return;
    if (!zoo_.seen.stopping && prng_.chance(0.02)) return hang_up();
    if (asked_.size() > 8) return;
    const Bytes root = Bytes::literal(kKeepersRoot), lock = Bytes::literal(kKeepersLock);
    if (has_finished_) return asked_.empty() ? ask({.op = Ping}) : void();
    for (uint64_t left = prng_.below(4); left > 0; --left) {
        const Bytes number = Bytes::copy(std::to_string(last_xid_));
        ask({.op = prng_.chance(0.3) ? SetData : GetData,
             .path = prng_.chance(0.5) ? root : own_path_,
             .data = number});
    }
    ask({.op = GetData, .path = root, .flag = true});
    if (!prng_.chance(0.1)) return;
    if (zoo_.holder != session_.session)
        return ask(
            {.op = Create, .path = lock, .mode = std::to_underlying(zk::CreateMode::Ephemeral)});
    zoo_.holder = 0;
    ask({.op = Delete, .path = lock});
}

size_t Keeper::read(const Bytes& available) {
    for (zk::Reader in(available);;) {
        const size_t taken = in.position();
        const Bytes packet = in.text();
        if (!in.ok()) return taken;
        if (is_open_)
            on_response(zk::Reader(packet));
        else
            on_handshake(read_handshake(packet, zk::From::Server).value());
    }
}

void Keeper::on_handshake(const zk::Handshake& handshake) {
    const int64_t before = std::exchange(session_.session, handshake.session);
    session_.password = handshake.password;
    if (handshake.timeout_ms == 0) return hang_up();
    require(before == 0 || before == handshake.session, "has silently replaced another");
    is_open_ = true;
    before == 0 ? watched_.reset() : void(++zoo_.moves);
    if (watched_)
        ask({.op = zk::Op::SetWatches,
             .number = session_.last_zxid,
             .parts = {{.path = Bytes::literal(kKeepersRoot)}}});
    own_path_ = Bytes::copy("/" + zk::hex_of(session_.session));
    ask({.op = zk::Op::Create, .path = own_path_, .data = Bytes()});
}

void Keeper::on_response(zk::Reader in) {
    const int32_t xid = in.i32();
    const int64_t zxid = in.i64();
    const auto code = static_cast<zk::Code>(in.i32());
    if (xid == zk::kEventXid) {
        ++zoo_.events;
        return require(std::exchange(watched_, std::nullopt).has_value(),
                       "got an event without a watch");
    }
    if (asked_.empty() || asked_.front().request.xid != xid)
        return require(false, "got a response out of order");
    const Asked asked = std::move(asked_.front());
    asked_.pop_front();
    require(std::exchange(session_.last_zxid, zxid) <= zxid, "saw the zxid go back");
    if (asked.request.path.view() == kKeepersLock) on_lock(asked, code);
    if (zoo_.holder == session_.session) zoo_.trusted_until = asked.at + kKeeperTrust;
    if (code != zk::Code::Ok) return;
    if (asked.request.path.view() == kKeepersRoot) on_root(asked, in);
    if (asked.request.path == own_path_) on_own(asked.request, in);
}

void Keeper::on_root(const Asked& asked, zk::Reader& in) {
    if (asked.request.op == zk::Op::GetData) in.text();
    const int32_t version = in.stat().version;
    require(version >= asked.root_version, "has missed an acknowledged write");
    require(watched_.value_or(version) == version, "saw a change before its event");
    zoo_.root_version = std::max(zoo_.root_version, version);
    if (asked.request.flag) watched_ = version;
    if (zoo_.seen.stopping && !std::exchange(has_finished_, true)) ++zoo_.finished;
}

void Keeper::on_own(const zk::Request& request, zk::Reader& in) {
    const bool reads = request.op == zk::Op::GetData;
    const std::optional<Bytes> data = reads ? in.nullable() : request.data;
    require(!reads || !own_data_ || own_data_ == data, "found its writes out of order");
    own_data_ = data;
}

// The response may be so late that the session has expired, and another one has the znode.
void Keeper::on_lock(const Asked& asked, zk::Code code) {
    const Duration now = zoo_.seen.now();
    if (asked.request.op != zk::Op::Create || code != zk::Code::Ok || now > asked.at + kKeeperTrust)
        return;
    require(zoo_.holder == 0 || now > zoo_.trusted_until,
            "got a znode whose holder still trusts its session");
    zoo_.holder = session_.session;
    ++zoo_.holds;
}

}  // namespace asterias::sim
