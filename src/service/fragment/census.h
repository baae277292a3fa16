// service/fragment/census.h: the state of all stripes, which the leader of `system` knows.
// 1. A count reads the rows of all stripes, and keeps their shapes. It looks up fragments only on
//    nodes that are not whole (disks.h) or have just started, and once an hour on each other one.
// 2. Between counts, each node reports the shapes that it writes. So an upload needs no count.
// 3. The state is known while no node or disk has changed since the last count began. A change does
//    not end a count, so restarts cannot keep it from finishing.
// 4. A node that leaves is marked as vacated when a count has found no stripe that names it.
// It keeps nothing that its successor needs, and two at a time do no harm. Threading: shard 0.
#pragma once

#include "service/fragment/stripes.h"

namespace asterias::node {
class ClusterServices;
}  // namespace asterias::node

namespace asterias::fragment {

// The cluster at one look.
struct Sight {
    Instant at{};
    Holders holders{};
    std::map<NodeId, NodeReport> reports{};  // of the nodes that have answered
    uint64_t generation = 0;
    bool is_agreed = true;  // no node that answers writes by an older catalogue
    // Each of these changes when there is a reason for some work.
    std::string nodes{};                // to plan anew
    std::string epochs{};               // to count at once
    uint64_t changes = 0, detours = 0;  // to count, and to convert, some time

    std::set<NodeId> not_whole() const;
    Ground ground_of(const catalogue::Catalogue& known, GroupId group) const;
};

// A row, and the nodes that were asked for its fragments in vain.
struct Found {
    chunk::Row row;
    std::vector<NodeId> lacking{};
};

class CensusTaker {
public:
    // The referenced objects outlive this one.
    CensusTaker(node::ClusterServices& cluster, Stripes& stripes);

    // Runs until the node closes.
    port::Task<> run();
    // Whether this node leads, fragments are in use, and there is a sight.
    bool is_active() const { return is_active_ && !access_.closing(); }
    const Sight& sight() const { return sight_; }
    // Asks all nodes, and waits briefly for a count that this makes necessary.
    port::Task<> refresh();
    // Shortens the rest before the next count. With `looks_up`, all nodes are asked for everything.
    void hurry(bool looks_up = false);

    // These hold for the last sight, and are empty unless this node is active.
    const Census& census() const { return assessment_.census; }
    // Whether a node is not whole, and is not counted yet.
    bool expects_gaps() const;
    node::Spreads spreads() const;
    // Has neither disks nor the work of the mender.
    Status status() const;
    Instant counted_at() const { return count_.sight.at; }

    // Looks up the fragments of these rows on the nodes. One that fails to answer leaves `asked`.
    // A row that has changed meanwhile is left out. The reference outlives the task.
    port::Task<Result<std::vector<Found>>> look_up(GroupId group, std::vector<chunk::Row> rows,
                                                   std::set<NodeId>& asked);

    Cursor cursor;  // of the mender; the nodes that it rebuilds remember it

private:
    struct Count {
        Sight sight{};  // at its beginning
        uint64_t orders = 0;
        Shapes shapes{};
        std::set<NodeId> asked{};  // for all their fragments
        std::string flaw{};        // why the shapes are incomplete
        Duration took{};
    };

    port::Task<> look();
    void take_shapes(NodeId node, const NodeReport& report);
    void assess_again();
    std::set<NodeId> uncounted() const;
    std::string unknown() const;
    bool has_changed(const Sight& earlier) const;
    bool is_scrub_due() const;
    bool is_count_due() const;
    void note_gap(NodeId node, uint64_t epoch);
    port::Task<> count();
    port::Task<> await_earlier_writes();
    port::Task<Result<>> count_group(GroupId group, Count& count);
    port::Task<Result<bool>> record();

    node::ClusterServices& cluster_;
    node::ClusterAccess& access_;
    Stripes& stripes_;
    Sight sight_;
    Count count_;
    Shapes written_;                                         // since the latest count began
    std::map<NodeId, std::pair<uint64_t, uint64_t>> heard_;  // NodeReport::start and ::changes
    std::map<NodeId, ToReport> results_;                     // that the nodes have not received
    std::map<NodeId, uint64_t> counted_epochs_;              // in which count_ has all their gaps
    // These were counted while another node was silent, which may still offer an earlier write.
    std::set<NodeId> to_ask_again_;
    std::map<NodeId, Instant> down_since_;
    Assessment assessment_;
    std::string assessed_;  // what assessment_ depends on
    std::optional<std::string> obstacle_;
    uint64_t orders_ = 0;
    Instant next_count_, next_scrub_;
    bool is_active_ = false, is_counting_ = false, is_hurried_ = false, is_recorded_ = false;
};

}  // namespace asterias::fragment
