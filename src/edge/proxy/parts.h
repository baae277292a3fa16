// edge/proxy/parts.h: what the parts of the proxy of one shard share. Threading: that shard.
#pragma once

#include "base/prng.h"
#include "edge/proxy/limiter.h"
#include "edge/proxy/limits.def"
#include "edge/proxy/options.h"
#include "edge/proxy/pool.h"
#include "edge/proxy/table.h"
#include "edge/proxy/targets.h"
#include "port/scope.h"

namespace asterias::edge_proxy {

// A session, a tunnel or a call. The door owns it.
class Guest {
public:
    Guest() = default;
    Guest(const Guest&) = delete;
    virtual ~Guest() = default;

    // It owes nothing, and may be destroyed.
    virtual bool is_idle() const { return false; }
    // The node stops: it ends when it has answered.
    virtual void finish() = 0;
    // The users have changed.
    virtual void review() {}
};

struct Parts {
    edge::Gateway& gateway;
    const Options options;
    port::Shard& shard = gateway.shard;
    Board& board = *options.board;
    Table table{};
    Targets targets{board, gateway.about.names};
    Pool pool{shard};
    Limiter limiter{gateway, board};
    route::Hooks hooks{};
    edge::WrongPasswordLog wrong_passwords{gateway.log.named("proxy")};
    std::optional<Prng> prng{};
    port::Scope scope{shard};
    edge::Timer sweeper{shard};
    size_t clients = 0, dials = 0;
    bool is_closed = false;
    // Sessions and exchanges share these buffers for heads, and keep nothing in them.
    std::string buffer{};
    http::Message response{};
    std::function<void()> on_empty{};
    uint64_t last_guest = 0;
    std::map<uint64_t, std::unique_ptr<Guest>> guests{};
    edge::Anchor<Parts> anchor{*this};

    Instant now() const { return shard.clock().now(); }
    uint64_t random();
    // The node has started, and cannot tell yet which routes there are.
    bool has_no_copy() const;
    size_t descriptors() const { return clients + dials + pool.size(); }
    // Closes idle connections until there is a descriptor for one more, if that is possible.
    bool make_room();
    // Destroys the guest later, never inside a callback of its connection.
    void dismiss(uint64_t guest);
    // Something was left behind that has to go after a time.
    void plan_sweep();
};

// A small piece is copied, because it would keep a whole read buffer alive.
inline bool is_worth_sharing(const Bytes& piece) { return piece.size() >= Chain::kChunkBytes; }
inline void pass_on(Chain& out, const Bytes& piece) {
    is_worth_sharing(piece) ? out.append(piece) : out.append(piece.view());
}

// "10.0.0.7" or "fd00::7".
std::string address_of(const port::PeerIdentity& peer);

}  // namespace asterias::edge_proxy
