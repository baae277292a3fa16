#include "edge/proxy/node/service.h"

#include "edge/proxy/limits.def"

namespace asterias::edge_proxy {
namespace {

std::string label_of(const std::string& service) { return "service=\"" + service + "\""; }

Counter& calls_with(Registry& registry, const std::string& service, const char* outcome) {
    return registry.counter(
        "asterias_proxy_calls_total",
        "Calls and proxied requests: answered, failed, or refused by this node.",
        label_of(service) + ",outcome=\"" + outcome + "\"");
}

json::Fixed in_ms(Duration time) { return {static_cast<double>(time.count()) / 1e6, 3}; }

}  // namespace

ServiceMetrics::ServiceMetrics(Registry& registry, const std::string& service)
    : answered(calls_with(registry, service, "answered")),
      failed(calls_with(registry, service, "failed")),
      refused(calls_with(registry, service, "refused")),
      retries(
          registry.counter("asterias_proxy_retries_total", "Retries of calls.", label_of(service))),
      ejections(registry.counter("asterias_proxy_ejections_total",
                                 "Times that an instance was ejected.", label_of(service))),
      duration(registry.histogram("asterias_proxy_call_seconds",
                                  "Time from the start of a call to the headers of its response.",
                                  label_of(service))),
      open_breakers(registry.gauge("asterias_proxy_open_breakers",
                                   "Circuit breakers that are open or half open.",
                                   label_of(service))) {}

Service::~Service() { show_breaker(false); }

// Several services may share the gauge, so each adds or subtracts 1 instead of setting it.
void Service::show_breaker(bool is_open) {
    if (std::exchange(is_shown_open_, is_open) != is_open)
        metrics_.open_breakers.add(is_open ? 1 : -1);
}

void Service::update(const route::Policy& policy, std::optional<balance::Held> held,
                     const std::vector<balance::MemberAddress>& places, std::string_view why_none) {
    const std::lock_guard lock(mutex_);
    policy_ = policy;
    why_none_ = why_none;
    breaker_.configure(policy.breaker, held);
    show_breaker(!breaker_.is_closed());
    if (balancer_.replace(places)) breaker_.hasten();
}

std::optional<Refusal> Service::refusal(Admission& call) {
    if (balancer_.members().empty())
        return not_sent(503, "no-instance", "the service " + name + std::string(why_none_));
    if (policy_.calls_max > 0 && active_ >= policy_.calls_max)
        return not_sent(503, "busy", "this node has too many calls to " + name + " (calls-max)",
                        seconds(1));
    const auto ticket = breaker_.admit(call.began);
    if (!ticket)
        return not_sent(503, "breaker-open",
                        "the circuit breaker of " + name + " is open. Run asterias why",
                        breaker_.wait(call.began));
    call.ticket = *ticket;
    return std::nullopt;
}

std::optional<Refusal> Service::admit(Admission& call, std::string_view caller) {
    const std::lock_guard lock(mutex_);
    if (auto refused = refusal(call)) {
        ++refused_;
        metrics_.refused.add();
        return refused;
    }
    auto budget = budgets_.find(caller);
    if (budget == budgets_.end())
        budget =
            budgets_.try_emplace(std::string(budgets_.size() < kCallersMax ? caller : "")).first;
    call.budget = &budget->second;
    call.budget->count_call(call.began);
    call.is_judged = false;
    call.member = balancer_.choose(policy_.balance, call.number, {}, call.began);
    ++call.member->active;
    ++active_;
    return std::nullopt;
}

bool Service::retry(Admission& call, const Failure& failure, Instant now) {
    const std::lock_guard lock(mutex_);
    const balance::Ejection ejection{policy_.eject_after, policy_.eject_for};
    if (failure.outcome) {
        last_error_.assign(call.member->id).append(": ").append(failure.why);
        if ((!failure.is_answer || policy_.ejects_for_answers) &&
            balancer_.record(*call.member, *failure.outcome, ejection, now))
            metrics_.ejections.add();
    }
    if (!failure.may_retry || call.tried.size() >= policy_.retries) return false;
    call.tried.push_back(call.member);
    if (failure.needs_fresh && !balancer_.has_fresh(call.tried, now)) return false;
    balance::MemberPtr next = balancer_.choose(policy_.balance, call.number, call.tried, now);
    // An attempt that could not connect put no load on the service, so its retry costs no budget.
    const bool is_free = failure.outcome == AttemptOutcome::Unreachable;
    const bool is_hopeless =
        is_free && !failure.may_pass && std::ranges::find(call.tried, next) != call.tried.end();
    if (!next || is_hopeless || (!is_free && !call.budget->take(now, policy_.retry_percent)))
        return false;
    --call.member->active;
    call.member = std::move(next);
    ++call.member->active;
    ++retries_;
    metrics_.retries.add();
    return true;
}

void Service::judge(Admission& call, bool has_failed, Instant now) {
    const Duration taken = now - call.began;
    call.is_judged = true;
    (has_failed ? metrics_.failed : metrics_.answered).add();
    metrics_.duration.record_micros(static_cast<uint64_t>(taken / microseconds(1)));
    const std::lock_guard lock(mutex_);
    if (!has_failed) balancer_.record(*call.member, AttemptOutcome::Fine, {}, now);
    breaker_.record(now, call.ticket, has_failed, taken);
    show_breaker(!breaker_.is_closed());
    recent_.add(now, {1, has_failed});
    latencies_.add(now, taken);
    ++calls_;
    failures_ += has_failed;
}

void Service::end(Admission& call) {
    const std::lock_guard lock(mutex_);
    if (!call.is_judged) breaker_.forget(call.ticket);
    --call.member->active;
    --active_;
    call.member.reset();
    call.tried.clear();
}

json::Object Service::stats(Instant now) {
    const FailureSummary seen = troubles(now);
    const std::lock_guard lock(mutex_);
    const auto [calls, failures] = recent_.sums(now);
    const double covered = static_cast<double>(recent_.covered(now).count()) / 1e9;
    json::Object instances;
    for (const balance::MemberPtr& member : balancer_.members())
        if (member->active > 0) instances.add(member->id, member->active);
    return json::Object()
        .add("name", name)
        .add("breaker", name_of(breaker_.state(now)))
        .add("by_hand", seen.is_held)
        .add("active", active_)
        .add("calls", calls_)
        .add("failures", failures_)
        .add("retries", retries_)
        .add("refused", refused_)
        .add("rate", json::Fixed{static_cast<double>(calls) / covered, 1})
        .add("failure_rate", json::Fixed{static_cast<double>(failures) / covered, 1})
        .add("p50_ms", in_ms(latencies_.quantile(now, 0.5)))
        .add("p99_ms", in_ms(latencies_.quantile(now, 0.99)))
        .add("ejected", json::Array::of(seen.ejected))
        .add("active_by_instance", instances)
        .add("last_error", last_error_);
}

Service::FailureSummary Service::troubles(Instant now) const {
    const std::lock_guard lock(mutex_);
    FailureSummary found{.is_open = breaker_.state(now) == balance::Breaker::State::Open,
                         .is_held = breaker_.is_held(),
                         .last_error = last_error_};
    for (const balance::MemberPtr& member : balancer_.members())
        if (member->ejected_until > now) found.ejected.push_back(member->id);
    return found;
}

}  // namespace asterias::edge_proxy
