// service/site/greeter.h: exchanges greetings with the other site while this node leads `system`,
// and stores what follows from them (core/site/roles.h). Threading: shard 0.
#pragma once

#include <map>

#include "service/cluster/trust_keeper.h"
#include "service/node/shard/status.h"
#include "service/site/peer.h"
#include "service/standby/mirror.h"
#include "wire/admin/status.h"

namespace asterias::site {

class Greeter {
public:
    // The references outlive this object.
    struct GreeterParts {
        node::ClusterAccess& access;
        Peer& peer;
        standby::Mirror& mirror;
        node::TrustKeeper& trust;
        std::function<void(uint64_t epoch)> on_epoch;  // of each greeting that arrives
        Log log;
    };
    explicit Greeter(GreeterParts parts) : parts_(std::move(parts)) {}

    // The ports present the certificate of the setting tls-cert.
    void use_own_certificate() { has_own_certificate_ = true; }
    bool needs_tls() const;
    port::Task<Contact> contact();

    // Greets once, and reacts to the reply.
    port::Task<> greet();
    // Reacts to the other site's greeting, and returns this site's.
    port::Task<Result<Bytes>> answer(Bytes greeting);
    // Call when this node begins to lead, or the site gets a peer.
    void forget();

    // Returns true if the standby has writes that this site lacks.
    bool has_diverged() const { return is_source_ == false; }
    admin::SitePeer status() const;
    Progress own_progress() const;
    // The progress that the other site has reported, with the time since then added to its lag.
    Progress peer_progress() const;

private:
    port::Task<Result<Greeting>> own_greeting();
    port::Task<Result<>> skip_keyspace_ids(KeyspaceId next);
    port::Task<Result<>> react(Greeting greeting, bool is_reply);
    port::Task<> adopt_authority();

    const GreeterParts parts_;
    bool has_own_certificate_ = false;
    std::map<NodeId, uint16_t> http_ports_;
    Instant ports_asked_at_{};
    std::optional<Greeting> last_;
    Instant received_at_{};          // of `last_`
    Instant answered_at_{};          // the last reply to a call of this node, or else forget()
    std::optional<bool> is_source_;  // this site has the stamps of `last_`
    bool answers_ = false;
    std::string error_;
};

}  // namespace asterias::site
