// service/feed/layout.h: which groups had, have or will have the keys of a selection. Each is a
// part of its keyspace, and has the number of its partition. A keyspace that was never divided is
// its own only part. A part that takes slots over has a higher number than those that had them.
// Threading: values.
#pragma once

#include <map>

#include "core/catalogue/catalogue.h"
#include "core/feed/filter.h"
#include "service/router/catalogue.h"

namespace asterias::feed {

struct Selection {
    Filter filter{};
    std::string keyspace{};             // empty: all keyspaces that may hold a key of the filter
    kv::Facet facet = kv::Facet::None;  // if set: its keyspace, and no other
    auto operator<=>(const Selection&) const = default;
};

struct Part {
    KeyspaceId id, owner;
    kv::Slots slots{};
    bool is_coming = false;  // it is being filled, as far as this node knows
    LogIndex retired_at{};   // it has no events behind this entry; 0 unless it is retired
    uint64_t entries_before = 0;
    bool operator==(const Part&) const = default;

    // Whether it has no events from this position on.
    bool ends_before(Position position) const { return retired_at && position.entry > retired_at; }
    bool precedes(const Part& other) const {
        return retired_at && owner == other.owner && id < other.id && slots.meets(other.slots);
    }
};

class Layout {
public:
    Layout() = default;
    // `routes` are those of `known`.
    Layout(router::Catalogue routes, const catalogue::Catalogue& known);

    // Ascending. Empty if the selection names a keyspace that does not exist.
    std::vector<Part> parts_of(const Selection& selection) const;
    const Part* find(KeyspaceId part) const;
    // 0 while its keyspace is being created or dropped.
    GroupId group_of(KeyspaceId part) const;
    // Of its keyspace.
    std::string name_of(KeyspaceId part) const;
    // As catalogue::bulk_group_count().
    size_t bulk_group_count(kv::Facet kind) const {
        return kind == kv::Facet::Log ? log_groups_ : chunk_groups_;
    }
    size_t queue_group_count() const { return queue_groups_; }
    kv::Level level() const { return level_; }
    // Only a newer catalogue can have it.
    bool is_future(KeyspaceId part) const { return part >= next_; }
    bool has_same_parts(const Layout& other) const {
        return routes_.keyspaces == other.routes_.keyspaces &&
               routes_.facets == other.routes_.facets && parts_ == other.parts_;
    }

private:
    const router::Keyspace* owner_of(KeyspaceId part) const;

    router::Catalogue routes_;
    std::map<KeyspaceId, std::vector<Part>> parts_;  // by owner, ascending
    std::map<KeyspaceId, KeyspaceId> owners_;        // by part
    KeyspaceId next_;
    size_t log_groups_ = kv::kBulkGroupsLeast, chunk_groups_ = kv::kBulkGroupsLeast;
    size_t queue_groups_ = 0;
    kv::Level level_ = kv::Level::Strings;
};

}  // namespace asterias::feed
