// edge/proxy/parts.h: the state that the proxy's classes share on one shard. Threading: that shard.
#pragma once

#include "base/prng.h"
#include "edge/certificate/certificate_store.h"
#include "edge/proxy/http2/trunk.h"
#include "edge/proxy/ingress/access_log.h"
#include "edge/proxy/limiter.h"
#include "edge/proxy/limits.def"
#include "edge/proxy/options.h"
#include "edge/proxy/pool.h"
#include "edge/proxy/table.h"
#include "edge/proxy/targets.h"
#include "edge/shared/records/roll.h"
#include "facet/route/forwarded.h"
#include "port/scope.h"

namespace asterias::edge_proxy {

// The base class of sessions, tunnels and calls. The door owns these objects.
class Guest {
public:
    Guest() = default;
    Guest(const Guest&) = delete;
    virtual ~Guest() = default;

    // Returns true if no response is pending, so that this object may be destroyed.
    virtual bool is_idle() const { return false; }
    // Called when the node stops. This object ends after it has sent its current response.
    virtual void finish() = 0;
    // Called when the users have changed, to check the rights again.
    virtual void review() {}
    // Returns nothing unless this object is the connection of a client.
    virtual std::optional<edge::Sighting> sighting() const { return std::nullopt; }
};

struct ProxyParts {
    edge::Gateway& gateway;
    const Options options;
    port::Shard& shard = gateway.shard;
    Board& board = *options.board;
    const route::TrustedNetworks trusted =
        route::TrustedNetworks::parse(options.trusted_networks).value();
    Table table{};
    Targets targets{board, gateway.about.names};
    // Null in the simulator.
    const std::shared_ptr<edge_certificate::CertificateCache> certificates =
        edge_certificate::make_certificate_cache(gateway);
    Pool pool{shard};
    Trunks trunks{*this};
    Limiter limiter{gateway, board};
    route::Hooks hooks{};
    edge::WrongPasswordLog wrong_passwords{gateway.log.named("proxy")};
    std::optional<Prng> prng{};
    port::Scope scope{shard};
    edge::Timer sweeper{shard};
    size_t clients = 0, dials = 0, refreshes = 0;
    bool is_closed = false;
    // Scratch buffers for heads, shared by all sessions and exchanges. Their content is not kept.
    std::string buffer{};
    http::Message response{};
    std::function<void()> on_empty{};
    uint64_t last_guest = 0;
    std::map<uint64_t, std::unique_ptr<Guest>> guests{};
    edge::Anchor<ProxyParts> anchor{*this};

    Instant now() const { return shard.clock().now(); }
    uint64_t random();
    // Returns true if the node has just started and does not know the routes yet.
    bool has_no_copy() const;
    size_t descriptors() const { return clients + dials + pool.size() + trunks.size(); }
    // Closes one idle connection. Returns false if there is none.
    bool close_idle();
    // Closes idle connections to free a file descriptor. Returns false if none can be freed.
    bool make_room();
    // Destroys the guest later, never inside a callback of its connection.
    void dismiss(uint64_t guest);
    // Schedules a cleanup of idle resources.
    void plan_sweep();
    // Requires: there is an access log.
    void log_access(const Access& access) const;
    bool logs_json() const { return options.access_log_format == "json"; }
};

// Opens a connection to an instance, which begins with `preamble`. The caller awaits it at once.
port::Task<Result<std::unique_ptr<port::Connection>>> connect_to(ProxyParts& parts,
                                                                 const route::Policy& policy,
                                                                 port::Address address,
                                                                 std::string preamble,
                                                                 bool asks_http2);

// A small piece is copied, because sharing it would keep a whole read buffer alive.
inline bool is_worth_sharing(const Bytes& piece) { return piece.size() >= Chain::kChunkBytes; }
inline void pass_on(Chain& out, const Bytes& piece) {
    is_worth_sharing(piece) ? out.append(piece) : out.append(piece.view());
}

// Returns the peer's IP address without the port, such as "10.0.0.7" or "fd00::7".
std::string address_of(const port::PeerIdentity& peer);
// Returns the header of the PROXY protocol that names this client.
// Requires: the version is not Off.
std::string proxy_header_for(route::ProxyProtocol version, const port::PeerIdentity* client);

}  // namespace asterias::edge_proxy
