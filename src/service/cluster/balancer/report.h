// service/cluster/balancer/report.h: a node's report about itself and the groups that it leads,
// which answers the call `report` (docs/internals/formats/identity.md). Threading: values.
#pragma once

#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "core/placement/placement.h"
#include "wire/members.h"

namespace asterias::node {

struct LedGroup {
    GroupId group;
    Term term;
    LogIndex membership;  // the log index of the membership that `report` describes
    placement::Report report;
    bool operator==(const LedGroup&) const = default;
    WIRE_FIELDS(group, term, membership, report.changing, report.learner, report.retiring,
                report.bytes, report.sent, report.load, report.voters)
};

struct NodeReport {
    ClusterId cluster;
    NodeId node;
    uint64_t generation = 0;  // the generation of the node's catalogue
    uint64_t room = 0;
    bool may_lead = true;
    bool transferred = false;  // an operator recently moved a leadership away from the node
    std::vector<LedGroup> groups{};
    bool operator==(const NodeReport&) const = default;
    // The cluster ID is encoded before these fields, with a fixed size.
    WIRE_FIELDS(node, generation, room, may_lead, transferred, groups)
};

Bytes encode(const NodeReport& report);
// Errors: Corrupt.
Result<NodeReport> decode_report(const Bytes& bytes);

}  // namespace asterias::node
