// edge/certificate/client.h: the signed requests of one ACME account. Reference: RFC 8555,
// sections 6 and 7.3. The account's URL is not stored: the client looks the account up by its key,
// and registers the key if the certificate authority (CA) does not know it.
// Threading: the shard of `task_waits`, one request at a time.
#pragma once

#include "edge/certificate/errand.h"
#include "edge/certificate/vault.h"
#include "proto/acme/objects.h"
#include "proto/acme/response.h"

namespace asterias::edge_certificate {

// Returns the public part of an account's key as a JWK, in the form that RFC 7638 hashes.
Result<std::string> public_key_of(const port::Pki& pki, const std::string& key);
Result<std::string> thumbprint_of(const port::Pki& pki, const std::string& key);

// Errors: InvalidArgument if the CA refuses the request itself, so that repeating it is useless.
// Any other error may pass.
class AcmeClient {
public:
    // `task_waits` outlives the client.
    AcmeClient(StoppableWaits& task_waits, Vault vault, certificate::Account account)
        : task_waits_(task_waits), vault_(vault), account_(std::move(account)) {}

    port::Task<Result<>> log_in();
    // Requires: log_in() has succeeded. An empty payload reads the resource (POST-as-GET).
    port::Task<Result<acme::Response>> post(std::string url, std::string payload = {});

    const acme::Directory& directory() const { return directory_; }
    // Returns the pause that the last response has asked for, or zero.
    Duration pause() const { return pause_; }

private:
    port::Task<Result<acme::Response>> send(std::string_view method, std::string url,
                                            std::string body);
    Result<std::string> signed_request(const std::string& url, std::string_view payload);
    Result<std::string> registration() const;

    StoppableWaits& task_waits_;
    const Vault vault_;
    const certificate::Account account_;
    acme::Directory directory_;
    std::string key_, public_key_, account_url_, nonce_;
    std::string problem_;  // the type of the last response's problem, or empty
    Duration pause_{};
};

}  // namespace asterias::edge_certificate
