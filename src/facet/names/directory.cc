#include "facet/names/directory.h"

namespace asterias::names {

bool Directory::apply(Entry entry) {
    if (auto* link = std::get_if<Link>(&entry)) return set_link(std::move(*link));
    if (auto* rule = std::get_if<Rule>(&entry)) return set_rule(std::move(*rule));
    if (const auto* gone = std::get_if<Gone>(&entry)) return replace(gone->id, nullptr);
    const auto next = std::make_shared<const Instance>(std::get<Instance>(std::move(entry)));
    return replace(next->id, next);
}

bool Directory::replace(std::string_view id, InstancePtr next) {
    const auto found = held_.find(id);
    InstancePtr before = found == held_.end() ? nullptr : found->second.instance;
    if (before) found->second.round = round_;
    if (before && next ? *before == *next : before == next) return false;
    if (before) drop(*before);
    if (next) add(next);
    if (changes_.size() == kChangesKeptMax) changes_.pop_front();
    changes_.push_back({std::move(before), std::move(next)});
    ++next_change_;
    return true;
}

bool Directory::set_link(Link link) {
    const auto at = services_.try_emplace(std::move(link.name)).first;
    Service& service = at->second;
    service.round_ = round_;
    const bool differs = service.link != link.target;
    service.link = std::move(link.target);
    if (service.link.empty() && service.all.empty()) services_.erase(at);
    return differs;
}

bool Directory::set_rule(Rule rule) {
    HeldRule& held = rules_[rule.key];
    held.round = round_;
    const bool differs = held.text ? *held.text != rule.text : !rule.text.empty();
    if (rule.text.empty())
        rules_.erase(rule.key);
    else if (differs)
        held.text = std::make_shared<const std::string>(std::move(rule.text));
    rules_version_ += differs;
    return differs;
}

void Directory::add(InstancePtr instance) {
    const Instance& one = *instance;
    Service& service = services_[one.service];
    held_[one.id] = {std::move(instance), service.healthy.size(), round_};
    all_.insert(&one);
    service.all.insert(&one);
    ++by_place_[{one.address, one.port, one.service}];
    for (const auto& [name, value] : one.attributes)
        attributes_[name][value].insert(&one);
    if (!one.is_healthy()) return;
    service.healthy.push_back(&one);
    by_address_.emplace(one.address, one.id);
    Service::Use& use = service.uses_[one.address];
    if (use.instances++ > 0) return;
    auto& addresses = one.address.is_v4() ? service.v4 : service.v6;
    use.place = addresses.size();
    addresses.push_back(one.address);
}

void Directory::drop_healthy(Service& service, const Instance& one) {
    const size_t place = held_.at(one.id).place;
    held_.at(service.healthy.back()->id).place = place;
    service.healthy[place] = service.healthy.back();
    service.healthy.pop_back();
    by_address_.erase({one.address, one.id});
    Service::Use& use = service.uses_.at(one.address);
    if (--use.instances > 0) return;
    auto& addresses = one.address.is_v4() ? service.v4 : service.v6;
    service.uses_.at(addresses.back()).place = use.place;
    addresses[use.place] = addresses.back();
    addresses.pop_back();
    service.uses_.erase(one.address);
}

// Requires: the caller keeps the instance alive.
void Directory::drop(const Instance& one) {
    const auto at = services_.find(one.service);
    Service& service = at->second;
    if (one.is_healthy()) drop_healthy(service, one);
    service.all.erase(&one);
    if (const auto place = by_place_.find({one.address, one.port, one.service});
        --place->second == 0)
        by_place_.erase(place);
    if (service.link.empty() && service.all.empty()) services_.erase(at);
    for (const auto& [name, value] : one.attributes) {
        Values& values = attributes_.at(name);
        Instances& with_value = values.at(value);
        with_value.erase(&one);
        if (with_value.empty()) values.erase(value);
        if (values.empty()) attributes_.erase(name);
    }
    all_.erase(&one);
    held_.erase(one.id);
}

std::vector<Entry> Directory::leftovers() const {
    std::vector<Entry> removals;
    for (const auto& [id, held] : held_)
        if (held.round != round_) removals.emplace_back(Gone{std::string(id)});
    for (const auto& [name, service] : services_)
        if (!service.link.empty() && service.round_ != round_)
            removals.emplace_back(Link{name, ""});
    for (const auto& [key, held] : rules_)
        if (held.round != round_) removals.emplace_back(Rule{key, ""});
    return removals;
}

InstancePtr Directory::instance(std::string_view id) const {
    const auto found = held_.find(id);
    return found == held_.end() ? nullptr : found->second.instance;
}

const Service* Directory::service(std::string_view name) const {
    const auto found = services_.find(name);
    return found == services_.end() ? nullptr : &found->second;
}

Meaning Directory::meaning(std::string_view name) const {
    const Service* found = service(name);
    return found ? Meaning{!found->all.empty(), found->link} : Meaning();
}

bool Directory::resolve(Path& path) const {
    return follow_links(path, [this](std::string_view name) { return meaning(name); });
}

bool Directory::has_names_below(std::string_view name) const {
    Path below;
    if (!below.append(name) || !below.append("/")) return false;
    const auto next = services_.lower_bound(below.view());
    return next != services_.end() && next->first.starts_with(below.view());
}

std::vector<std::string_view> Directory::services_at(const Ip& address, uint16_t port) const {
    std::vector<std::string_view> found;
    for (auto at = by_place_.lower_bound({address, port, ""}); at != by_place_.end(); ++at) {
        const auto& [its_address, its_port, name] = at->first;
        if (its_address != address || its_port != port) break;
        found.emplace_back(name);
    }
    return found;
}

const Directory::Values* Directory::values_of(std::string_view attribute) const {
    const auto found = attributes_.find(attribute);
    return found == attributes_.end() ? nullptr : &found->second;
}

}  // namespace asterias::names
