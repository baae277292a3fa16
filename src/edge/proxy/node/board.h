// edge/proxy/node/board.h: the state and the reports that the proxies of a node's shards share.
// Threading: any shard.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "base/metrics.h"
#include "core/balance/latencies.h"
#include "edge/proxy/heads.h"
#include "edge/proxy/node/cache.h"
#include "facet/route/rules.h"
#include "wire/admin/findings.h"
#include "wire/json/writer.h"

namespace asterias::edge_proxy {

// What one node knows about the calls to one service. The shards share it, so that a node has one
// breaker, one limit and one count of calls for each instance.
// Threading: any shard. A call takes the lock when it begins, at its response, and when it ends.
struct ServiceMetrics {
    ServiceMetrics(Registry& registry, const std::string& service);

    Counter &answered, &failed, &refused, &retries, &ejections;
    Histogram& duration;
    Gauge& open_breakers;
};

// A call that a service has admitted.
struct Admission {
    balance::MemberPtr member{};  // of the present attempt
    std::vector<balance::MemberPtr> tried{};
    balance::RetryBudget* budget = nullptr;
    balance::Breaker::Ticket ticket = 0;
    uint64_t number = 0;  // for Balancer::choose()
    Instant began{};
    bool is_judged = false;
};

class Service {
public:
    using AttemptOutcome = balance::Balancer::AttemptOutcome;

    Service(std::string own_name, ServiceMetrics metrics)
        : name(std::move(own_name)), metrics_(metrics) {}
    ~Service();

    // `why_none` is a literal that says why there are no places.
    void update(const route::Policy& policy, std::optional<balance::Held> held,
                const std::vector<balance::MemberAddress>& places, std::string_view why_none);

    // Fills `call`, whose number and beginning are set. Without a refusal, end() has to follow.
    std::optional<Refusal> admit(Admission& call, std::string_view caller);
    // An attempt has failed, which counts against its member unless `outcome` is empty. If it
    // `may_retry` and the budget allows that, this chooses the next member and returns true.
    struct Failure {
        std::optional<AttemptOutcome> outcome;
        std::string_view why;
        bool may_retry = false;
        bool needs_fresh = false;  // a retry is worth it only with a member that is not ejected
        bool is_answer = false;    // or the lack of one in time, which may be due to the request
        bool may_pass = false;     // a member that is unreachable may only have a full backlog
    };
    bool retry(Admission& call, const Failure& failure, Instant now);
    // The call has its outcome. A success counts for its member, too.
    void judge(Admission& call, bool has_failed, Instant now);
    void end(Admission& call);

    json::Object stats(Instant now);
    struct FailureSummary {
        bool is_open = false, is_held = false;
        std::vector<std::string> ejected{};
        std::string last_error{};
    };
    FailureSummary troubles(Instant now) const;

    const std::string name;

private:
    std::optional<Refusal> refusal(Admission& call);
    void show_breaker(bool is_open);

    ServiceMetrics metrics_;
    mutable std::mutex mutex_;
    route::Policy policy_;
    std::string_view why_none_;
    balance::Balancer balancer_;
    balance::Breaker breaker_;
    bool is_shown_open_ = false;
    std::map<std::string, balance::RetryBudget, std::less<>> budgets_;  // by caller
    balance::Window recent_{seconds(10)};
    balance::Latencies latencies_;
    uint64_t active_ = 0, calls_ = 0, failures_ = 0, retries_ = 0, refused_ = 0;
    std::string last_error_;
};

}  // namespace asterias::edge_proxy

namespace asterias::names {
class View;
}

namespace asterias::edge_proxy {

class Board {
public:
    Board(Registry& registry, size_t cache_bytes_max);

    // Returns the shared state of a service, which lives as long as any shard holds it.
    std::shared_ptr<Service> service(const std::string& name);
    // Removes the metrics of the services that are gone. Requires: `view` belongs to this shard.
    void drop_labels(const names::View& view);
    // Applies a rate limit on this node alone. Returns how long the caller has to wait.
    Duration take_alone(const std::string& key, const route::Limit& limit, Instant now);
    // Records a problem for `asterias why`, or clears it if `what` is empty.
    void note(admin::FindingCode code, std::string what, std::string next = {});
    // Records a problem that `asterias why` reports for one minute.
    void note_passing(admin::FindingCode code, std::string what, std::string next, Instant now);

    // Returns the reply to PROXY.STATS. An empty name selects all services.
    std::string stats(std::string_view name, Instant now);
    // Requires: `view` belongs to the calling shard.
    std::vector<admin::Finding> findings(NodeId self, const names::View& view, Instant now);

    // The settings that give the node its other ports, by port. Set before the doors open.
    std::map<uint16_t, std::string> taken_ports;
    std::string region;  // of this node; also set before the doors open
    Cache cache;
    Gauge &connections, &upload_bytes;
    Counter &unrouted, &limited, &cache_hits, &cache_misses, &cache_rescues;

private:
    struct Note {
        std::string what, next;
        Instant until;
    };
    std::vector<std::shared_ptr<Service>> services();

    Registry& registry_;
    std::mutex mutex_;
    std::map<std::string, std::weak_ptr<Service>> services_;
    // The services with metrics of their own, and how many objects still use those.
    std::map<std::string, std::shared_ptr<std::atomic<size_t>>> labelled_;
    std::map<std::string, Instant> whole_at_;  // per limit key: when its burst is refilled
    std::string swept_;                        // the key at which the cleanup resumes
    std::map<admin::FindingCode, Note> notes_;
};

}  // namespace asterias::edge_proxy
