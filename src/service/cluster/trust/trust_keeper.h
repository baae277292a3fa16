// service/cluster/trust/trust_keeper.h: takes the orders of `asterias secure`, and keeps the
// keyring of this node in step with the section Trust of the catalogue (core/trust/trust.h).
// 1. The key of the authority is never in the catalogue, which travels plain while a cluster is
//    being closed. Each node fetches the key from a member, over TLS.
// 2. A cluster closes only when every node dials with TLS and has that key.
// Errors of all orders: Conflict (refused, with the way out), and those of
// ClusterAccess::change_catalogue(). Threading: shard 0.
#pragma once

#include "core/trust/trust.h"
#include "port/keyring.h"
#include "service/cluster/access.h"
#include "service/node/identity/join.h"
#include "wire/admin/trust.h"

namespace asterias::node {

port::Keyring::Policy policy_of(const trust::Trust& trust, const Identity& identity);
std::string authority_name(ClusterId cluster);

class TrustKeeper {
public:
    // `access` outlives the keeper.
    TrustKeeper(ClusterAccess& access, Log log) : access_(access), log_(log) {}

    void follow_catalogue();
    // Until the node closes. Requires: the node has a keyring, as do the orders.
    port::Task<> fetch_authority();

    port::Task<admin::Security> survey();
    // From Stage::Open to Mixed, with a new authority. Does nothing at a later stage.
    port::Task<Result<void>> begin();
    // To Stage::Closed. `also` is made in the same change of the catalogue.
    port::Task<Result<void>> finish(ClusterAccess::Change also);
    // `pem` has the certificates and the key. If it is empty, a new authority is made. Revokes the
    // open tokens, which name the earlier authority. More errors: InvalidArgument.
    port::Task<Result<void>> replace_authority(std::string pem);
    port::Task<Result<admin::NewJoinToken>> make_token(Duration lifetime);
    port::Task<Result<void>> revoke_tokens();

    // Before a request to join has any effect. Errors: Conflict, Unavailable.
    port::Task<Result<void>> check_token(JoinRequest request);

    // The calls `trust` and `authority`.
    port::Task<Result<Bytes>> answer_report(Bytes payload);
    port::Task<Result<Bytes>> answer_authority(Bytes payload);

private:
    using Edit = std::function<Result<trust::Trust>(trust::Trust)>;

    port::Keyring& keyring() const { return *access_.options().keyring; }
    port::Task<Result<void>> store(Edit edit);
    port::Task<Result<void>> fetch_from(catalogue::Member member, std::string authority);
    port::Task<std::vector<admin::NodeSecurity>> ask_all(std::vector<catalogue::Member> members,
                                                         Bytes question);

    ClusterAccess& access_;
    Log log_;
    size_t checking_ = 0;  // tokens
};

}  // namespace asterias::node
