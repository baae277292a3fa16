// service/cluster/trust_keeper.h: executes `asterias secure`, and keeps this node's keyring in step
// with the Trust section of the catalogue (core/trust/trust.h).
// 1. The CA key is never in the catalogue, which is sent unencrypted while a cluster is being
//    secured. Each node fetches the key from a member over TLS.
// 2. A cluster becomes secured only when every node connects with TLS and has the CA key.
// Errors of all operations: Conflict (the text says what to do), and any error of
// ClusterAccess::change_catalogue(). Threading: shard 0.
#pragma once

#include "core/trust/trust.h"
#include "port/keyring.h"
#include "service/cluster/access.h"
#include "service/node/identity/join.h"
#include "service/node/shard/options.h"
#include "wire/admin/security.h"

namespace asterias::node {

port::Keyring::Policy policy_of(const trust::Trust& trust, const Identity& identity);
std::string authority_name(ClusterId cluster);

class TrustKeeper {
public:
    // `access` outlives the keeper.
    TrustKeeper(ClusterAccess& access, Log log) : access_(access), log_(log) {}

    void follow_catalogue();
    // Runs until the node closes. Requires, as do the operations below: the node has a keyring.
    port::Task<> fetch_authority();

    port::Task<admin::Security> survey();
    // Moves from Stage::Open to Mixed and creates a CA. Does nothing at a later stage.
    port::Task<Result<void>> begin();
    // Moves to Stage::Closed, and applies `also` in the same catalogue change.
    port::Task<Result<void>> finish(ClusterAccess::Change also);
    // `pem` holds the CA's certificates and key, or is empty to create a new CA. Revokes the unused
    // join tokens, which name the old CA. Errors: also InvalidArgument.
    port::Task<Result<void>> replace_authority(std::string pem);
    port::Task<Result<admin::NewJoinToken>> make_token(Duration lifetime, size_t machines);
    port::Task<Result<void>> revoke_tokens();

    // Checks a join request's token before the request takes effect. Errors: Conflict, Unavailable.
    port::Task<Result<void>> check_token(JoinRequest request);

    // These two functions answer the calls `trust` and `authority` from other nodes.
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
    size_t checking_ = 0;  // token checks in progress
};

}  // namespace asterias::node
