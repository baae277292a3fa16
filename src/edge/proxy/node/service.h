// edge/proxy/node/service.h: what one node knows about the calls to one service. The shards share
// it, so that a node has one breaker, one limit and one count of calls for each instance.
// Threading: any shard. A call takes the lock when it begins, at its response, and when it ends.
#pragma once

#include <map>
#include <mutex>

#include "base/metrics.h"
#include "core/balance/latencies.h"
#include "edge/proxy/refusal.h"
#include "facet/route/rules.h"
#include "wire/json/writer.h"

namespace asterias::edge_proxy {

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
