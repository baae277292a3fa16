// edge/certificate/client.h: the signed requests of one ACME account. Reference: RFC 8555,
// sections 6 and 7.3. The account's URL is not stored: the client looks the account up by its key,
// and registers the key if the certificate authority (CA) does not know it.
// Threading: the shard of `task_waits`, one request at a time.
#pragma once

#include <functional>

#include "edge/certificate/certificate_store.h"
#include "edge/shared/lifetime.h"
#include "port/sync.h"
#include "proto/acme/objects.h"

namespace asterias::edge_certificate {

// The waits of one task, which its owner can end at any time.
// Threading: one shard.
class StoppableWaits {
public:
    explicit StoppableWaits(port::Shard& home) : shard(home), changed_(home) {}

    // Waits until `is_done` returns true, which it checks after each wake(). Returns false if the
    // time has passed first, or if the task is stopped.
    port::Task<bool> wait(Duration most, std::function<bool()> is_done = {}) {
        edge::Timer timer(shard);
        timer.start(most, [this] { wake(); });
        while (!is_stopped_) {
            if (is_done && is_done()) co_return true;
            if (!timer.running()) break;
            co_await changed_.wait();
        }
        co_return false;
    }
    void wake() { changed_.notify(); }
    void stop() {
        is_stopped_ = true;
        wake();
        if (on_stop) on_stop();
    }
    bool is_stopped() const { return is_stopped_; }

    port::Shard& shard;
    std::function<void()> on_stop;  // set while the task waits elsewhere than in wait()

private:
    port::Signal changed_;
    bool is_stopped_ = false;
};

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
