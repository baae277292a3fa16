#include "edge/proxy/targets.h"

#include "facet/lua/sha1.h"
#include "facet/names/claims.h"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kTargetKept = seconds(600);

std::optional<json::Value> rule_in(const names::Directory& directory, route::Kind kind,
                                   std::string_view name) {
    const auto found = directory.rules().find(route::key_of(kind, name));
    if (found == directory.rules().end()) return std::nullopt;
    return json::parse_or_null(*found->second.text);
}

// Returns why there are none, in case there are none.
std::string_view add_places(const names::Copy& copy, const names::Service* service,
                            const std::string& region,
                            std::vector<balance::MemberAddress>& places) {
    if (!service || service->all.empty())
        return " has no instance. Register one, or see asterias service list";
    std::string_view why_none = " has no healthy instance. See asterias service list";
    const auto near = service->tagged.find(region);
    for (const names::Instance* one : service->healthy) {
        if (!one->host.empty())
            why_none = " has only instances with host names, and calls need IP addresses";
        else if (!copy.check_networks.allows(one->address))
            why_none = " has no instance at an address that the setting check-networks allows";
        else if (one->port == 0)
            why_none = " has no instance with a port";
        else if (copy.directory.rules().contains(route::key_of(route::Kind::Drain, one->id)))
            why_none = " has only instances that are drained";
        else
            places.push_back({one->id, one->address.text(), one->port, one->weight,
                              near != service->tagged.end() && near->second.contains(one)});
    }
    return why_none;
}

Refusal no_copy() {
    return not_sent(503, "no-instance", "this node has no copy of the names yet. Ask another node");
}

}  // namespace

std::expected<TargetPtr, Refusal> Targets::find(const std::string& name, Instant now) {
    auto at = entries_.find(name);
    if (at != entries_.end() && !at->second.is_stale) [[likely]] {
        at->second.used = now;
        return at->second.target;
    }
    if (!view_) return std::unexpected(no_copy());
    auto target = view_->read([&](const names::Copy& copy) { return read(copy, name); });
    if (!target) {
        entries_.erase(name);
        return target;
    }
    Entry& entry = entries_[name];
    entry.target = *target;
    entry.is_stale = false;
    entry.used = now;
    entry.watcher.reset();
    entry.watcher.emplace(*view_, entry.target->service->name, [&entry] { entry.is_stale = true; });
    return target;
}

// A name without instances leaves no state behind, since there can be any number of them.
std::expected<TargetPtr, Refusal> Targets::read(const names::Copy& copy, const std::string& name) {
    if (copy.state == names::Copy::State::Missing) return std::unexpected(no_copy());
    if (copy.is_paused)
        return std::unexpected(
            not_sent(503, "no-instance",
                     "this cluster is a paused restore, so it calls no service. See asterias why"));
    names::Path path;
    if (!path.append(name) || !copy.directory.resolve(path))
        return std::unexpected(Refusal{503, "no-instance", std::string(names::kLinkLoop)});
    if (const std::string link = names::barring_link(copy.directory, name); !link.empty())
        return std::unexpected(
            Refusal{403, "link",
                    "NOPERM the link " + link +
                        " was made by a user who may not call the service behind it. Call that "
                        "service by its own name, or let a user who may make the link again"});
    const std::string real(path.view());
    const names::Service* registered = copy.directory.service(real);
    std::vector<balance::MemberAddress> places;
    const std::string_view why_none = add_places(copy, registered, board_.region, places);
    if (!registered)
        return std::unexpected(
            not_sent(503, "no-instance", "the service " + real + std::string(why_none)));
    Target target{board_.service(real), {}, route::key_of(route::Kind::Service, real), ""};
    if (const auto document = rule_in(copy.directory, route::Kind::Service, real)) {
        auto policy = route::read_policy(*document);
        if (!policy)
            return std::unexpected(
                not_sent(503, "no-instance", "this node cannot read the policy of " + real));
        target.policy = std::move(*policy);
    }
    if (const auto& tls = target.policy.tls)
        target.trust = lua::sha1_hex(tls->name + ' ' + tls->ca);
    std::optional<balance::Held> held;
    if (const auto document = rule_in(copy.directory, route::Kind::Breaker, real))
        held = route::read_breaker(*document).value_or(balance::Held::Open);
    target.service->update(target.policy, held, places, why_none);
    return std::make_shared<const Target>(std::move(target));
}

void Targets::doubt_all() {
    for (auto& [name, entry] : entries_)
        entry.is_stale = true;
}

void Targets::refresh(Instant now) {
    std::vector<std::pair<std::string, Instant>> stale;
    for (const auto& [name, entry] : entries_)
        if (entry.is_stale) stale.emplace_back(name, entry.used);
    for (const auto& [name, used] : stale)
        if (find(name, now)) entries_.at(name).used = used;
}

bool Targets::sweep(Instant now) {
    refresh(now);
    std::erase_if(entries_, [now](const auto& one) {
        return now - one.second.used > kTargetKept && one.second.target.use_count() == 1;
    });
    if (view_) board_.drop_labels(*view_);
    return !entries_.empty();
}

}  // namespace asterias::edge_proxy
