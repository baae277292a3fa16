#include "service/feed/layout.h"

#include <algorithm>

#include "core/catalogue/units.h"

namespace asterias::feed {

Layout::Layout(router::Catalogue routes, const catalogue::Catalogue& known)
    : routes_(std::move(routes)),
      next_(known.next),
      log_groups_(catalogue::bulk_group_count(known, kv::Facet::Log)),
      chunk_groups_(catalogue::bulk_group_count(known, kv::Facet::Chunks)),
      queue_groups_(catalogue::queue_group_count(known)),
      level_(known.level) {
    using enum catalogue::Tenure;
    for (const router::Keyspace& owner : routes_.keyspaces)
        parts_[owner.id];
    for (const auto& [facet, own] : routes_.facets)
        parts_[own.id];
    for (const catalogue::Keyspace& k : known.keyspaces) {
        const auto parts = parts_.find(k.owner_or_self());
        const bool is_coming = k.tenure == Filling || k.tenure == Taking;
        // A retired group loses its retired_at when one of its successors leaves the catalogue.
        if (parts == parts_.end() || !(k.holds() || is_coming || k.retired_at)) continue;
        parts->second.push_back(
            {k.id, parts->first, k.slots, is_coming, k.retired_at, k.entries_before});
        owners_[k.id] = parts->first;
    }
}

std::vector<Part> Layout::parts_of(const Selection& selection) const {
    if (selection.facet != kv::Facet::None) {
        const auto own = routes_.facets.find(selection.facet);
        return own == routes_.facets.end() ? std::vector<Part>() : parts_.at(own->second.id);
    }
    const std::string_view text = selection.filter.text.view();
    const bool is_key = selection.filter.kind == Filter::Kind::Key;
    const bool is_one = is_key || text.contains(':');
    const uint32_t slot = is_key ? kv::slot_of(text) : 0;
    std::vector<Part> found;
    for (const router::Keyspace& one : routes_.keyspaces) {
        const bool may_hold = is_one ? one.id == routes_.of(text).id
                                     : one.id == catalogue::kDefault || one.name.starts_with(text);
        if (selection.keyspace.empty() ? may_hold : one.name == selection.keyspace)
            std::ranges::copy_if(parts_.at(one.id), std::back_inserter(found),
                                 [&](const Part& part) { return !is_key || part.slots.has(slot); });
    }
    std::ranges::sort(found, {}, &Part::id);
    return found;
}

const Part* Layout::find(KeyspaceId part) const {
    const auto owner = owners_.find(part);
    if (owner == owners_.end()) return nullptr;
    return &*std::ranges::lower_bound(parts_.at(owner->second), part, {}, &Part::id);
}

const router::Keyspace* Layout::owner_of(KeyspaceId part) const {
    const auto owner = owners_.find(part);
    if (owner == owners_.end()) return nullptr;
    const auto found = std::ranges::find(routes_.keyspaces, owner->second, &router::Keyspace::id);
    return found == routes_.keyspaces.end() ? nullptr : &*found;
}

GroupId Layout::group_of(KeyspaceId part) const {
    for (const auto& [facet, own] : routes_.facets)
        if (own.id == part) return own.group;
    const router::Keyspace* owner = owner_of(part);
    return owner && owner->group ? catalogue::Keyspace{.id = part}.group() : GroupId();
}

std::string Layout::name_of(KeyspaceId part) const {
    const router::Keyspace* owner = owner_of(part);
    return owner ? owner->name : "";
}

}  // namespace asterias::feed
