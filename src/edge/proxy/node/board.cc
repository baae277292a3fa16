#include "edge/proxy/node/board.h"

#include "edge/proxy/limits.def"
#include "service/names/view.h"

namespace asterias::edge_proxy {
namespace {

constexpr size_t kAloneKeysMax = kLinesMax;
constexpr size_t kFindingsMax = 20, kNamedIds = 5;

std::string listed(const std::vector<std::string>& ids) {
    std::string all;
    for (size_t i = 0; i < std::min(ids.size(), kNamedIds); ++i)
        all += (i > 0 ? ", " : "") + ids[i];
    return ids.size() > kNamedIds ? all + " and others" : all;
}

}  // namespace

Board::Board(Registry& registry, size_t cache_bytes_max)
    : cache(cache_bytes_max, registry.gauge("asterias_proxy_cache_bytes",
                                            "Memory used by the responses that the proxy caches.")),
      connections(registry.gauge("asterias_proxy_connections",
                                 "Clients that are connected to the proxy or to a TCP route.")),
      upload_bytes(registry.gauge("asterias_proxy_upload_bytes",
                                  "Part of proxy-upload-bytes-max that HTTP/2 connections hold.")),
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
