// core/catalogue/units.h: the keyspaces that only make sense together. Files lie in @files and
// @files.1 to @files.8, and topics in @topics, @topics.1 to @topics.8 and @consumers. Such a unit
// has the name of its first keyspace. Every other keyspace is a unit of its own.
// 1. A unit is dropped and restored as a whole.
// 2. No keyspace of a unit is created while another one is being dropped.
// 3. A size limit on the name of a unit is shared by the groups that hold its content.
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
