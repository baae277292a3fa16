// service/node/identity/keyspaces.h: what follows from the catalogue: groups, names, members at
// birth, routes. Until the first change is committed it is a function of the founding record, the
// same on every node. Pure.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/catalogue/nodes.h"
#include "core/trust/trust.h"
#include "service/node/identity/identity.h"

namespace asterias::node {

using CataloguePtr = std::shared_ptr<const catalogue::Catalogue>;

// `founding` is complete.
catalogue::Catalogue catalogue_at_birth(const Founding& founding);
// Decodes a catalogue, and adds what an earlier format lacks. Errors: Corrupt, Unsupported.
Result<catalogue::Catalogue> read_catalogue(const Founding& founding, const Bytes& bytes);
// The one in the identity file, or that of the founding.
Result<catalogue::Catalogue> catalogue_in(const Identity& identity);
// Whom that catalogue trusts. The founding record need not be complete.
trust::Trust trust_in(const Identity& identity);
// What routers need of it; a keyspace that is on its way in or out has no group there.
router::Catalogue routes_of(const catalogue::Catalogue& catalogue);
// The system group first, then those of the keyspaces, ascending.
std::vector<GroupId> groups_of(const catalogue::Catalogue& catalogue);
// Those, and behind them the copies of rings, which no balancer, vote or recovery concerns.
std::vector<GroupId> groups_with_rings(const catalogue::Catalogue& catalogue);
std::string keyspace_name(const catalogue::Catalogue& catalogue, GroupId group);
// Was the group there when the cluster was born?
bool is_founding_group(const Founding& founding, GroupId group);
// Its members at birth, ascending. Empty: there is no such group.
std::vector<catalogue::Birth> births_of(const Founding& founding,
                                        const catalogue::Catalogue& catalogue, GroupId group);
std::map<GroupId, std::vector<NodeId>> members_of(const Founding& founding,
                                                  const catalogue::Catalogue& catalogue);

inline port::Address address_of(const catalogue::Address& a) { return {a.host, a.port}; }
inline catalogue::Address address_of(const port::Address& a) { return {a.host, a.port}; }

}  // namespace asterias::node
