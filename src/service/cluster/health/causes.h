// service/cluster/health/causes.h: makes one finding of an absent node and its effects on
// keyspaces. Pure.
#pragma once

#include <vector>

#include "wire/admin/findings.h"

namespace asterias::node {

// `reported` comes from the nodes that answered, and `silent` has one finding for each other node.
// A finding with an Absence is merged into a finding about each absent node:
// 1. the one in `silent`;
// 2. or else one that the node itself reports for that keyspace, such as a stopped copy;
// 3. or else a new one.
// The merged finding has the highest severity of its parts. Those of `silent` come first.
std::vector<admin::Finding> merge_by_cause(std::vector<admin::Finding> silent,
                                           const std::vector<admin::Finding>& reported);

}  // namespace asterias::node
