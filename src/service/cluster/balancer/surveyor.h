// service/cluster/balancer/surveyor.h: measures the size and the load of the copies on this node,
// and puts the reports of all nodes together into one view of the cluster. Any node can do that at
// any time. Threading: shard 0.
#pragma once

#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "core/placement/placement.h"
#include "service/cluster/access.h"
#include "service/cluster/health/clocks.h"
#include "service/node/shard/options.h"
#include "service/node/shard/status.h"
#include "wire/members.h"

namespace asterias::node {

// A node's report about itself and the groups that it leads, which answers the call `report`
// (docs/internals/formats/identity.md). Threading: values.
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
    struct RoundTrip {
        std::string region;
        uint64_t micros = 0;
        bool operator==(const RoundTrip&) const = default;
        WIRE_FIELDS(region, micros)
    };
    // These follow the fields, each only if it or the next one is set. Neither is before level 7.
    uint64_t bulk_room = 0;
    std::vector<RoundTrip> round_trips{};
    bool operator==(const NodeReport&) const = default;
    // The cluster ID is encoded before these fields, with a fixed size.
    WIRE_FIELDS(node, generation, room, may_lead, transferred, groups)
};

Bytes encode(const NodeReport& report);
// Errors: Corrupt.
Result<NodeReport> decode_report(const Bytes& bytes);

struct ClusterView {
    CataloguePtr catalogue;
    placement::View view;
    std::map<GroupId, LogIndex> memberships;  // as LedGroup::membership
    std::map<NodeId, Duration> away;          // of the nodes that did not answer
    bool agreed = true;                       // every leader knows this catalogue, and no newer one
    bool transferred = false;                 // as NodeReport::transferred, of any node
    std::map<GroupId, uint64_t> ring_bytes;   // of the copies of rings that have answered

    std::vector<NodeId> nodes_up() const;
};

// Returns the bytes per second at which a new replica of the group is filled, or 0 for no limit.
uint64_t copy_rate_of(const BalanceOptions& options, const catalogue::Catalogue& known,
                      GroupId group);

class Surveyor {
public:
    // The referenced objects outlive this.
    Surveyor(ClusterAccess& access, const BalanceOptions& options, const Clocks& clocks)
        : access_(access), options_(options), clocks_(clocks) {}

    // Until the node closes.
    port::Task<> run();
    void note_transfer() { transferred_ = access_.now(); }
    port::Task<NodeReport> report();
    // Takes a second or two if a node is connected and silent.
    port::Task<ClusterView> survey();

    // The size of all groups at the last survey, or that of this node's copies if that is larger.
    uint64_t cluster_bytes() const;

    // Of a copy on this node, as of the last second or so.
    struct Measured {
        uint64_t bytes = 0;
        replica::HotKey heaviest{};  // the percent is of the bytes
        uint64_t hottest_percent = 0;
        bool leads = false;
        LogIndex weighed_at;
        Instant next_weighing;
        uint64_t commands = 0;
        double load = 0;
    };
    const std::map<GroupId, Measured>& measured() const { return measured_; }

private:
    void count_commands(const std::vector<ShardStatus>& shards, Duration passed);
    port::Task<> weigh(std::vector<ShardStatus> shards);
    LedGroup led_group(const replica::Status& status);
    placement::Node node_of(const catalogue::Member& member, const NodeReport* report,
                            ClusterView& into);

    ClusterAccess& access_;
    const BalanceOptions& options_;
    const Clocks& clocks_;
    std::map<GroupId, Measured> measured_;
    Instant next_weighing_;
    uint64_t surveyed_bytes_ = 0;
    std::optional<Instant> transferred_;
};

}  // namespace asterias::node
