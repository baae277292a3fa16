// core/catalogue/nodes.h: changes of the address book, of the number of copies, and of the settings
// for all nodes (docs/internals/adr/0023-nodes-come-and-go.md). Each returns the next generation.
//
//   (joins) ─▶ Active ◀─▶ Draining ◀─▶ Leaving ─▶ (removed)
//
// The number of a node is never given twice. Errors of all changes: Conflict before `asterias
// upgrade finalize`, and NotFound for an unknown node or keyspace. Each error names the way out.
// Threading: values.
#pragma once

#include "core/catalogue/catalogue.h"
#include "core/catalogue/limits.def"

namespace asterias::catalogue {

inline constexpr uint32_t kUsualCopies = 3;
inline constexpr uint32_t kSystemCopiesMax = 5;

// The address book can be stored, so it can change.
Result<void> check_changeable(const Catalogue& catalogue);
Result<Member> member_named(const Catalogue& catalogue, NodeId node);
// Errors: InvalidArgument.
Result<void> check_zone(std::string_view zone);
// "1, 2, 4"
std::string numbers_of(const Catalogue& catalogue);
uint32_t active_nodes(const Catalogue& catalogue);
std::string_view word_of(NodeState state);

// Adds `member` under the next number. Conflict: its address is taken or cannot be reached, or a
// limit is reached.
Result<Catalogue> joined(const Catalogue& catalogue, Member member);
// Replaces the entry with the same number. Conflict: as for joined().
Result<Catalogue> with(const Catalogue& catalogue, const Member& member);
// Conflict: no active node would be left, or, without `force`, fewer than a keyspace has copies.
Result<Catalogue> with(const Catalogue& catalogue, NodeId node, NodeState state, bool force);
// The caller has made sure that no group has a member there. Conflict: the node is not leaving.
Result<Catalogue> removed(const Catalogue& catalogue, NodeId node);

// Also hands the keyspace back to the balancer. With 0 copies, their number follows the number of
// nodes again. Conflict: there are too few active nodes.
Result<Catalogue> with_copies(const Catalogue& catalogue, std::string_view name, uint32_t copies);
// `name` may be "system".
Result<Catalogue> with_pin(const Catalogue& catalogue, std::string_view name, bool pinned);
Result<Catalogue> with_settings(const Catalogue& catalogue, ClusterSettings settings);
bool is_pinned(const Catalogue& catalogue, GroupId group);
uint32_t wanted_copies(const Catalogue& catalogue, GroupId group);

}  // namespace asterias::catalogue
