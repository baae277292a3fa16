// service/cluster/balancer/report.h: what a node reports about itself and the groups that it leads,
// as the answer to the Call `report` (docs/internals/formats/identity.md). Threading: values.
#pragma once

#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "core/placement/placement.h"

namespace asterias::node {

struct LedGroup {
    GroupId group;
    Term term;
    LogIndex membership;  // the entry that has the members of the report
    placement::Report report;
    bool operator==(const LedGroup&) const = default;
    auto fields(this auto& self) {
        auto& r = self.report;
        return std::tie(self.group, self.term, self.membership, r.changing, r.learner, r.retiring,
                        r.bytes, r.sent, r.load, r.voters);
    }
};

struct NodeReport {
    ClusterId cluster;
    NodeId node;
    uint64_t generation = 0;  // of its catalogue
    uint64_t room = 0;
    bool may_lead = true;
    bool transferred = false;  // an operator moved a lead away from it lately
    std::vector<LedGroup> groups{};
    bool operator==(const NodeReport&) const = default;
    // The ID of the cluster precedes these fields, with a fixed size.
    auto fields(this auto& self) {
        return std::tie(self.node, self.generation, self.room, self.may_lead, self.transferred,
                        self.groups);
    }
};

Bytes encode(const NodeReport& report);
// Errors: Corrupt.
Result<NodeReport> decode_report(const Bytes& bytes);

}  // namespace asterias::node
