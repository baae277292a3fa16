// service/cluster/health/cut_off.h: tells the view of one node from the state of the cluster. A
// node that reaches no majority reports an outage, although the others may serve without it.
// Threading: shard 0, except for the two pure functions correct_*().
#pragma once

#include <set>
#include <vector>

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

// What speaks against an outage.
struct SignsOfLife {
    NodeId asked;                // the node that collects the findings
    std::set<GroupId> led{};     // their leaders answered, and are in contact with a majority
    std::set<NodeId> beating{};  // their beats arrive, but `asked` cannot connect to them
};

// Replaces each node's reports of an outage by one finding node-cut-off, if a leader serves, or if
// the nodes that it misses run and cannot be asked. A node that sends beats is not down.
void correct_views(std::vector<admin::Finding>& findings, const SignsOfLife& signs);
// Call this after correct_views(reported). `silent` has the nodes that did not answer. If an outage
// remains, their advice says that only the asked node has seen it.
void correct_silent(std::vector<admin::Finding>& silent,
                    const std::vector<admin::Finding>& reported, const SignsOfLife& signs);

// Asks other nodes only if `findings` report an outage. The caller awaits this at once.
port::Task<SignsOfLife> find_signs_of_life(ClusterAccess& access,
                                           const std::vector<admin::Finding>& findings);

}  // namespace asterias::node
