// core/catalogue/units.h: the keyspaces that only make sense together. Files lie in @files and
// the bulk groups @files.N, and topics in @topics, the bulk groups @topics.N and @consumers. Queues
// lie in @queues and the groups @queues.N. Such a unit has the name of its first keyspace.
// Every other keyspace is a unit of its own.
// 1. A unit is dropped and restored as a whole.
// 2. No keyspace of a unit is created while another one is being dropped.
// 3. A size limit on the name of a unit is shared by the groups that hold its content.
// 4. A unit gets more bulk groups as the cluster gets more cores, and never gives one up.
// Threading: pure functions.
#pragma once

#include "core/catalogue/catalogue.h"

namespace asterias::catalogue {

// The result refers to `keyspace` or to a constant.
std::string_view unit_of(std::string_view keyspace);
// What users call the content of a unit of several keyspaces. It is empty for other keyspaces.
std::string_view content_of_unit(std::string_view keyspace);
// Those that exist, in any state.
std::vector<const Keyspace*> members_of_unit(const Catalogue& catalogue, std::string_view unit);

// As without(), for all keyspaces of the unit of that name. Errors: its own.
Result<Catalogue> without_unit(const Catalogue& catalogue, std::string_view name, bool force);
// Errors: Conflict, while the unit of the keyspace is being dropped.
Result<void> check_unit_stays(const Catalogue& catalogue, std::string_view name);

// Returns the number of groups @queues.N over which new queues are spread: one for three shards of
// active nodes if that makes at least two, and at least up to the last group that exists.
size_t queue_group_count(const Catalogue& catalogue);

// In these functions, `kind` is kv::Facet::Log or kv::Facet::Chunks.
// Returns the number of groups over which new data is spread: one for each shard of an active node,
// within the limits, and at least up to the last group that exists.
size_t bulk_group_count(const Catalogue& catalogue, kv::Facet kind);
// Returns the groups that a unit in use lacks. With only kv::kBulkGroupsLeast groups there are
// none, because each of those is created by its first command.
std::vector<kv::Facet> missing_bulk_groups(const Catalogue& catalogue, kv::Facet kind);
// Returns the wish for a group that the cluster creates by itself, without members. If an operator
// has chosen the number of replicas of the first group of that kind, or of the keyspace of its
// application, the wish has the same number.
Wish wish_for_bulk_group(const Catalogue& catalogue, kv::Facet group);
// Adds the missing groups, as far as the limits allow. `nodes` are the connected nodes.
Catalogue with_bulk_groups(Catalogue catalogue, kv::Facet kind, const std::vector<Birth>& nodes);

// The keyspace whose bytes-max applies to this keyspace or partition.
const Keyspace& limit_owner(const Catalogue& catalogue, const Keyspace& keyspace);
// A group under a size limit. Its slots say which part of the limit is its even share.
struct Limited {
    GroupId group;
    kv::Slots slots;
};
// Requires: `owner` is its own limit_owner().
std::vector<Limited> groups_under_limit(const Catalogue& catalogue, KeyspaceId owner);
// The slots of its even share, or all slots if it has its limit for itself.
kv::Slots slots_under_limit(const Catalogue& catalogue, const Keyspace& keyspace);
// Applies after the limit of that keyspace has changed: the limit of a unit replaces those of its
// parts. Errors: Conflict, for a limit on a part of a unit that has one.
Result<Catalogue> with_one_limit(Catalogue catalogue, std::string_view name);

}  // namespace asterias::catalogue
