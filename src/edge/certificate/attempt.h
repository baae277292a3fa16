// edge/certificate/attempt.h: one attempt to obtain a certificate. Reference: RFC 8555, 7.4.
// 1. It first claims the record. Each write names the record that it replaces, so of two nodes that
//    believe that they lead, only one goes on. A change by an operator ends the attempt, too.
// 2. The order's URL and the new key are stored before the order is finalized. So the next leader
//    resumes the order, and the CA issues no second certificate.
// 3. The served certificate changes only with the last write.
// 4. If the store has no room for the certificate, that is stored as a failure, with its pause.
// Threading: the first shard.
#pragma once

#include "edge/certificate/client.h"
#include "edge/certificate/shelf.h"
#include "service/execute/execute.h"

namespace asterias::edge_certificate {

class Attempt {
public:
    // The references outlive the attempt. Requires: the cache has an account, and a certificate of
    // this name that ACME manages.
    Attempt(port::Shard& shard, execute::Strategy& store, const CertificateCache& certificate_cache,
            const std::string& name);

    // Errors: Cancelled (it was stopped, or has lost its claim), or a failure that it has stored
    // unless is_refused().
    port::Task<Result<>> run();
    void stop() { task_waits_.stop(); }

    const std::string& name() const { return name_; }
    uint64_t account() const { return account_; }
    // After a failure: the pause that the CA has asked for, or zero.
    Duration pause() const { return client_.pause(); }
    // After a failure: whether the store had no room even for the last write.
    bool is_refused() const { return is_refused_; }

private:
    certificate::Renewal& renewal() { return *record_.renewal; }
    int64_t now_ms() const { return task_waits_.shard.clock().wall().millis(); }
    port::Task<Result<>> save();
    port::Task<Result<certificate::Issued>> obtain();
    port::Task<Result<>> place_order();
    port::Task<Result<certificate::Issued>> follow_order();
    // In the next three, `order` outlives the task.
    port::Task<Result<>> begin_validation(const acme::Order& order);
    port::Task<Error> why_invalid(const acme::Order& order);
    port::Task<Result<certificate::Issued>> download(const acme::Order& order);

    execute::Strategy& store_;
    const Vault vault_;
    const std::string name_;
    const uint64_t account_;
    std::string stored_;
    certificate::Certificate record_;
    std::string key_;  // of the next certificate
    StoppableWaits task_waits_;
    AcmeClient client_;
    std::optional<kv::Reply> saved_;  // the reply to the last write, once it is known
    bool is_refused_ = false;
    edge::Anchor<Attempt> anchor_{*this};
};

}  // namespace asterias::edge_certificate
