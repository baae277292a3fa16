// The worker that reports on the certificates on every node, and orders them while its node leads
// @names. It runs one attempt at a time.
#include "edge/shared/worker.h"

#include "base/backoff.h"
#include "base/text.h"
#include "edge/certificate/attempt.h"
#include "facet/certificate/schedule.h"
#include "port/scope.h"

namespace asterias::edge_certificate {
namespace {

using admin::FindingCode;

constexpr Duration kTick = milliseconds(500);
// A rate limit may be that of the account or of one host, so the other orders wait only briefly.
constexpr Duration kSharedPauseMost = seconds(60);
constexpr size_t kNamesShown = 3;

struct Figures {
    explicit Figures(Registry& registry)
        : stored(registry.gauge("asterias_proxy_certificates",
                                "Certificates that the proxy has for TLS.")),
          expires(registry.gauge("asterias_proxy_certificate_expires_seconds",
                                 "Earliest expiry among the certificates of the proxy, in seconds "
                                 "since 1970, or 0 if there is none.")),
          failing(registry.gauge("asterias_acme_failing_certificates",
                                 "Certificates whose last ACME attempt has failed.")),
          issued(registry.counter("asterias_acme_issued_total",
                                  "Certificates that this node has obtained by ACME.")),
          failures(registry.counter("asterias_acme_failures_total",
                                    "ACME attempts of this node that have failed.")) {}

    Gauge &stored, &expires, &failing;
    Counter &issued, &failures;
};

// The names of the certificates that have each problem.
struct Problems {
    std::vector<std::string> expiring, expired, locked, keyless, failing, without_account;
};

std::string named(const std::vector<std::string>& names) {
    return (names.size() == 1 ? "the proxy's certificate " : "the proxy's certificates ") +
           join_first(names, kNamesShown);
}

class CertificateWorker final : public edge::Worker {
public:
    explicit CertificateWorker(edge::Gateway& gateway) : gateway_(gateway) {}

    void start() override {
        if (certificate_cache_ && gateway_.about.feed) watch();
    }
    port::Task<> close() override {
        watcher_.reset();
        timer_.cancel();
        if (attempt_) attempt_->stop();
        co_await scope_.close();
    }
    std::vector<admin::Finding> findings() const override;

private:
    int64_t now_ms() const { return gateway_.shard.clock().wall().millis(); }
    bool leads() const;
    void watch();
    void tick();
    void measure();
    const std::string* most_due() const;
    port::Task<> work();
    Problems problems() const;

    edge::Gateway& gateway_;
    const Log log_ = gateway_.log.named("acme");
    const std::shared_ptr<CertificateCache> certificate_cache_ = make_certificate_cache(gateway_);
    Figures figures_{gateway_.registry};
    std::optional<Attempt> attempt_;
    Instant rests_until_{};
    Backoff refusals_{seconds(60), seconds(3600)};  // for failures that cannot be stored
    std::optional<names::View::Watcher> watcher_;
    edge::Timer timer_{gateway_.shard};
    port::Scope scope_{gateway_.shard};
};

bool CertificateWorker::leads() const {
    return gateway_.about.feed->leader_of(kv::Facet::Names) == NodeId(gateway_.about.node);
}

void CertificateWorker::watch() {
    watcher_.emplace(*gateway_.about.names, std::string(names::kRulesTopic), [this] { watch(); });
    if (!timer_.running()) timer_.start(kTick, [this] { tick(); });
}

void CertificateWorker::tick() {
    certificate_cache_->refresh();
    measure();
    if (!certificate_cache_->all().empty() || attempt_) timer_.start(kTick, [this] { tick(); });
    const auto& account = certificate_cache_->account();
    if (attempt_) {
        if (!leads() || !account || account->serial != attempt_->account() ||
            !certificate_cache_->all().contains(attempt_->name()))
            attempt_->stop();
        return;
    }
    const bool is_current = gateway_.about.names->read(
        [](const names::Copy& copy) { return copy.state == names::Copy::State::Current; });
    if (!account || !is_current || !leads() || gateway_.now() < rests_until_) return;
    // A backup can bring certificates into a cluster whose upgrade is not finalized.
    if (gateway_.about.feed->layout().level() < kv::Level::Packs) return;
    if (const std::string* name = most_due()) {
        attempt_.emplace(gateway_.shard, gateway_.strategy, *certificate_cache_, *name);
        scope_.spawn("certificate.attempt", work());
    }
}

void CertificateWorker::measure() {
    int64_t stored = 0, failing = 0, expires_ms = INT64_MAX;
    for (const auto& [name, held] : certificate_cache_->all()) {
        const auto& [issued, renewal] = held.record;
        if (renewal && renewal->failures > 0) ++failing;
        if (!issued) continue;
        ++stored;
        expires_ms = std::min(expires_ms, issued->not_after_ms);
    }
    figures_.stored.set(stored);
    figures_.failing.set(failing);
    figures_.expires.set(stored > 0 ? expires_ms / 1000 : 0);
}

const std::string* CertificateWorker::most_due() const {
    const std::string* found = nullptr;
    int64_t earliest_ms = now_ms();
    for (const auto& [name, held] : certificate_cache_->all()) {
        if (!held.record.renewal) continue;
        const int64_t due_ms = next_attempt_ms(held.record, *certificate_cache_->account());
        if (due_ms >= earliest_ms) continue;
        earliest_ms = due_ms;
        found = &name;
    }
    return found;
}

port::Task<> CertificateWorker::work() {
    const Result<> done = co_await attempt_->run();
    if (done) {
        refusals_.reset();
        figures_.issued.add();
        log_.info("the certificate " + attempt_->name() + " was issued and stored");
    } else if (done.error().code != Errc::Cancelled) {
        figures_.failures.add();
        log_.warn("the certificate " + attempt_->name() +
                  " was not issued: " + done.error().context);
        rests_until_ = gateway_.now() + std::min(attempt_->pause(), kSharedPauseMost);
        if (attempt_->is_refused()) rests_until_ = gateway_.now() + refusals_.next();
    }
    attempt_.reset();
}

Problems CertificateWorker::problems() const {
    Problems found;
    for (const auto& [name, held] : certificate_cache_->all()) {
        const auto& [issued, renewal] = held.record;
        if (renewal && !certificate_cache_->account())
            found.without_account.push_back(name);
        else if (renewal && renewal->failures > 0)
            found.failing.push_back(name);
        if (!issued) continue;
        if (issued->key.master_key == certificate::kLeftOut)
            found.keyless.push_back(name);
        else if (!certificate_cache_->vault().has_key_of(issued->key))
            found.locked.push_back(name);
        if (issued->not_after_ms < now_ms())
            found.expired.push_back(name);
        else if (expires_soon(*issued, now_ms()))
            found.expiring.push_back(name);
    }
    return found;
}

std::vector<admin::Finding> CertificateWorker::findings() const {
    std::vector<admin::Finding> all;
    if (!watcher_) return all;
    certificate_cache_->refresh();
    const Problems found = problems();
    if (!found.locked.empty())
        all.emplace_back(FindingCode::ProxyCertificateLocked,
                         "node " + std::to_string(gateway_.about.node) +
                             " lacks the master key for " + named(found.locked),
                         "Give the node the master-key-file of the others, and send it SIGHUP. If "
                         "that key is lost, add or renew the certificate.");
    // The other problems are the same on all nodes, so the leader reports them if there is one.
    if (!leads() && gateway_.about.feed->leader_of(kv::Facet::Names).value_or(NodeId())) return all;
    if (!found.keyless.empty())
        all.emplace_back(FindingCode::ProxyCertificateLocked,
                         "the restored backup lacked the private key of " + named(found.keyless),
                         "Store the certificate again with asterias certificate add. If ACME "
                         "manages it, run asterias certificate acme set.");
    const std::string replace =
        "Run asterias certificate list to see the dates. Store a new certificate with asterias "
        "certificate add, repair its renewal by ACME, or remove it.";
    if (!found.expired.empty())
        all.emplace_back(FindingCode::ProxyCertificateExpired,
                         "clients refuse " + named(found.expired) + " as expired", replace);
    if (!found.expiring.empty())
        all.emplace_back(FindingCode::ProxyCertificateExpiring,
                         named(found.expiring) + " will expire soon", replace);
    if (!found.failing.empty())
        all.emplace_back(
            FindingCode::AcmeFailing,
            "ACME fails for " + named(found.failing) + ": " +
                certificate_cache_->all().at(found.failing.front()).record.renewal->trouble,
            "Port 80 of each host must lead to a proxy port of this cluster. The "
            "attempts go on with growing pauses. After a repair, run asterias "
            "certificate renew " +
                found.failing.front() + ".");
    if (!found.without_account.empty())
        all.emplace_back(FindingCode::AcmeFailing,
                         "there is no ACME account to renew " + named(found.without_account),
                         "Name a certificate authority with asterias certificate acme set.");
    return all;
}

}  // namespace

std::unique_ptr<edge::Worker> make_worker(edge::Gateway& gateway) {
    return std::make_unique<CertificateWorker>(gateway);
}

}  // namespace asterias::edge_certificate
