// app/server/keys/keyring.h: the keyring of a node that serves (port/keyring.h).
// 1. The node signs its own certificates with the key of the authority: at its start, and when half
//    of certificate-lifetime has passed. So renewal needs no other node, however long it was off.
// 2. Each certificate of the doors has a new key, which is never stored.
// 3. Until the key of a new authority arrives, the earlier one signs. Without any, a certificate
//    signs itself, so that a closed door never falls back to plain connections.
// Threading: shard 0.
#pragma once

#include <optional>

#include "app/config/load.h"
#include "app/server/keys/key_files.h"
#include "port/keyring.h"
#include "runtime/epoll/tls/peer_tls.h"
#include "wire/admin/findings.h"

namespace asterias::app {

class NodeKeyring final : public port::Keyring {
public:
    // The references outlive the keyring, which is destroyed when the loop has ended.
    struct KeyringParts {
        runtime::Runtime& runtime;
        std::shared_ptr<runtime::PeerTls> peers;
        std::shared_ptr<runtime::Tls> doors;  // has a certificate only with tls-cert
        const config::Loaded& running;
        Registry& registry;
        Log log;
    };
    explicit NodeKeyring(KeyringParts parts);

    // The settings have changed. Errors: InvalidArgument (tls-client-ca); then nothing has changed.
    Result<void> renew_with(const config::Settings& settings);
    // True while clients could not verify the certificate of the doors.
    bool awaits_authority() const { return policy_ && signer_.key.empty(); }
    std::vector<admin::Finding> findings() const;

    std::string node_key() const override { return node_fingerprint_; }
    Result<std::string> make_node_key() override;
    void follow(Policy policy) override;
    Result<std::string> make_authority(const std::string& name) override;
    Result<std::string> keep_authority(const std::string& certificates,
                                       const std::string& key) override;
    std::string authority_key() const override;
    NewToken make_token(const std::string& authority) override;
    Result<Proof> prove(const std::string& token_text) const override;
    bool verifies(const std::string& token, const std::string& key,
                  const std::string& signature) const override;
    State state() const override;

private:
    port::Shard& shard() const { return parts_.runtime.shard(ShardId(0)); }
    void use_node_key(std::string key);
    void take_signer();
    Result<> publish_authority();
    void renew();
    void watch();

    const KeyringParts parts_;
    const KeyFiles files_;
    const bool own_certificate_;
    Counter& renewals_;
    Gauge& authority_expires_;
    std::string node_key_, node_fingerprint_;
    std::optional<Policy> policy_;
    runtime::CertificateFacts authority_;  // of the policy
    runtime::Credentials signer_;
    std::string signer_fingerprint_;
    std::string published_;  // the certificates that jobs trust
    WallTime issued_;
    Duration lifetime_{};  // of what was issued
};

}  // namespace asterias::app
