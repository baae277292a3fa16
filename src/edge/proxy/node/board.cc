#include "edge/proxy/node/board.h"

#include "base/text.h"
#include "edge/proxy/limits.def"
#include "service/names/view.h"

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

constexpr size_t kAloneKeysMax = kLinesMax;
constexpr size_t kFindingsMax = 20, kNamedIds = 5;

std::string listed(const std::vector<std::string>& ids) {
    std::string all = join_text(std::span(ids).first(std::min(ids.size(), kNamedIds)), ", ");
    return ids.size() > kNamedIds ? all + " and others" : all;
}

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

Board::Board(Registry& registry, size_t cache_bytes_max)
    : cache(cache_bytes_max, registry.gauge("asterias_proxy_cache_bytes",
                                            "Memory used by the responses that the proxy caches.")),
      connections(registry.gauge("asterias_proxy_connections",
                                 "Clients that are connected to the proxy or to a TCP route.")),
      upload_bytes(registry.gauge("asterias_proxy_upload_bytes",
                                  "Part of proxy-upload-bytes-max that requests hold.")),
      unrouted(registry.counter("asterias_proxy_unrouted_total",
                                "Requests that were malformed, or that matched no route.")),
      limited(registry.counter("asterias_proxy_limited_total",
                               "Requests and calls that a rate limit has refused.")),
      cache_hits(registry.counter("asterias_proxy_cache_hits_total",
                                  "Requests that the proxy answered from its cache.")),
      cache_misses(registry.counter("asterias_proxy_cache_misses_total",
                                    "Requests that went to a service to fill the cache.")),
      cache_rescues(registry.counter("asterias_proxy_cache_stale_total",
                                     "Failures of a service that a stale response has replaced.")),
      registry_(registry) {
    std::ignore = ServiceMetrics(registry, "");
}

std::shared_ptr<Service> Board::service(const std::string& name) {
    const std::lock_guard lock(mutex_);
    if (const auto found = services_.find(name); found != services_.end())
        if (auto known = found->second.lock()) return known;
    if (std::has_single_bit(services_.size()))
        std::erase_if(services_, [](const auto& one) { return one.second.expired(); });
    auto users = std::make_shared<std::atomic<size_t>>(0);
    const bool has_label = labelled_.contains(name) || labelled_.size() < kLabelledMax;
    if (has_label) users = labelled_.try_emplace(name, users).first->second;
    ++*users;
    std::shared_ptr<Service> made(
        new Service(name, ServiceMetrics(registry_, has_label ? name : "")),
        [users](const Service* ended) {
            delete ended;
            --*users;
        });
    services_[name] = made;
    return made;
}

// The names are locked first, as they are when a shard asks for a service.
void Board::drop_labels(const names::View& view) {
    view.read([this](const names::Copy& copy) {
        const std::lock_guard lock(mutex_);
        std::erase_if(labelled_, [&](const auto& one) {
            if (*one.second > 0 || copy.directory.service(one.first)) return false;
            registry_.remove("service=\"" + one.first + "\"");
            return true;
        });
    });
}

std::vector<std::shared_ptr<Service>> Board::services() {
    const std::lock_guard lock(mutex_);
    std::vector<std::shared_ptr<Service>> all;
    for (const auto& [name, weak] : services_)
        if (auto service = weak.lock()) all.push_back(std::move(service));
    return all;
}

// Uses the generic cell rate algorithm, like CL.THROTTLE. Each call also sweeps two other keys.
Duration Board::take_alone(const std::string& key, const route::Limit& limit, Instant now) {
    const std::lock_guard lock(mutex_);
    auto at = whole_at_.upper_bound(swept_);
    for (int i = 0; i < 2 && at != whole_at_.end(); ++i) {
        swept_ = at->first;
        at = at->second <= now ? whole_at_.erase(at) : std::next(at);
    }
    if (at == whole_at_.end()) swept_.clear();
    if (whole_at_.size() >= kAloneKeysMax && !whole_at_.contains(key)) return {};
    Instant& whole_at = whole_at_[key];
    const Duration interval = limit.per / limit.calls;
    const Instant next = std::max(whole_at, now) + interval;
    if (const Duration excess = next - now - interval * limit.burst; excess > Duration())
        return excess;
    whole_at = next;
    return {};
}

void Board::note(admin::FindingCode code, std::string what, std::string next) {
    const std::lock_guard lock(mutex_);
    if (what.empty())
        notes_.erase(code);
    else
        notes_[code] = {std::move(what), std::move(next), Instant::max()};
}

void Board::note_passing(admin::FindingCode code, std::string what, std::string next, Instant now) {
    const std::lock_guard lock(mutex_);
    notes_[code] = {std::move(what), std::move(next), now + seconds(60)};
}

std::string Board::stats(std::string_view name, Instant now) {
    json::Array all;
    for (const auto& service : services())
        if (name.empty() || name == service->name) all.add(service->stats(now));
    return json::Object().add("services", all).text();
}

std::vector<admin::Finding> Board::findings(NodeId self, const names::View& view, Instant now) {
    drop_labels(view);
    std::vector<admin::Finding> found;
    const std::string node = "node " + to_string(self);
    std::vector<std::string> named;
    const auto add = [&](admin::FindingCode code, std::string what, std::string next) {
        if (found.size() < kFindingsMax)
            found.push_back(
                admin::Finding{code, self, {}, "", std::move(what), std::move(next)}.about(named));
    };
    for (const auto& service : services()) {
        const std::string& name = service->name;
        named = {name};
        const Service::FailureSummary seen = service->troubles(now);
        const bool is_gone =
            view.read([&](const names::Copy& copy) { return !copy.directory.service(name); });
        const std::string cause = " The last failure was at the instance " + seen.last_error + ".";
        if (seen.is_open && seen.is_held)
            add(admin::FindingCode::BreakerHeldOpen,
                "an operator holds the circuit breaker of " + name + " open, so " + node +
                    " refuses its calls",
                "Run asterias service breaker " + name + " auto.");
        else if (seen.is_open && !is_gone)
            add(admin::FindingCode::BreakerOpen,
                node + " has opened the circuit breaker of " + name +
                    ", because too many calls failed",
                "Repair the service; the breaker closes after a call has succeeded." + cause);
        else if (!seen.ejected.empty() && !is_gone)
            add(admin::FindingCode::InstancesEjected,
                node + " avoids instances of " + name +
                    " that have failed: " + listed(seen.ejected),
                "Repair or deregister them." + cause);
    }
    named.clear();
    const std::lock_guard lock(mutex_);
    std::erase_if(notes_, [now](const auto& one) { return one.second.until <= now; });
    for (const auto& [code, note] : notes_)
        add(code, node + " " + note.what, note.next);
    return found;
}

}  // namespace asterias::edge_proxy
