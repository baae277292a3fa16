// sim/world/node_operator.h: operates a cluster whose nodes change (`world roster=changing`).
// It grows one node to three and then to all machines, drains and removes one node, and kills
// another one for good. By seed it also replaces a lost disk, moves a node to another address,
// changes a number of shards, and cancels a drain. It repeats each order until it sees the effect,
// and it ends a machine only once every group can spare it.
//
// With `roster=growing` it only adds the other machines to the three founders.
//
// With `roster=disaster` it grows one node to three, gives all of them new addresses, loses two,
// recovers the third, starts the two again, and adds two new ones. The second node is lost only
// when the third has every committed entry in its log, so no acknowledged write may be missing.
//
// With `roster=regions` it adds the other machines, gives all keyspaces the home r0, and confines
// the keyspace `a` to r1. Then it loses the home until its replicas are rebuilt, starts it again,
// and does the same with one node of `a`. After each return, all goals must be met again.
#pragma once

#include <deque>

#include "sim/world/cluster.h"

namespace asterias::sim {

// Returns an empty text if every group of `catalogue` has its wanted copies, all of them on
// `machines`. Otherwise the text names what is missing.
std::string missing_copies(const Cluster& cluster, const CatalogueView& catalogue,
                           const std::vector<uint32_t>& machines);

class NodeOperator {
public:
    // Begins at once. The machine that a fault may end, if there is one, is the one to be killed.
    NodeOperator(Cluster& cluster, const std::vector<uint32_t>& doomed, std::string_view roster);
    NodeOperator(const NodeOperator&) = delete;
    NodeOperator& operator=(const NodeOperator&) = delete;

    // Empty once all is done, and for as long as all copies are in their places.
    std::string waits_for() const;
    // The machines that it started and has not given up, ascending.
    const std::vector<uint32_t>& machines() const { return running_; }
    // Every seed has six stages.
    uint64_t stages_under_faults() const { return under_faults_; }

private:
    struct Stage {
        std::string site;  // counted if the stage ends while faults happen
        bool always = true;
        std::function<void()> begin{};
        std::function<std::string()> missing;  // asked again and again; it may give orders
    };
    void plan_growth(std::string site, uint32_t from, uint32_t to);
    void plan_lost_disk(uint32_t machine);
    void plan_move(uint32_t machine);
    void plan_shards(uint32_t machine);
    void plan_cancel(uint32_t machine);
    void plan_drain(uint32_t machine, std::optional<uint32_t> dies_meanwhile);
    void plan_death(uint32_t machine);
    void plan_disaster();
    void plan_new_addresses();
    void plan_first_loss(uint32_t first, uint32_t second, uint32_t survivor);
    void plan_recovery(uint32_t first, uint32_t second, uint32_t survivor);
    void plan_return(uint32_t first, uint32_t second);
    void plan_regions();

    void look();
    void look_at_confinement();
    std::string missed_goal() const;
    void look_at_removals();
    void start(uint32_t machine);
    void give_up(uint32_t machine);
    void order(NodeWish::What what, uint32_t machine);
    std::string until_state(catalogue::NodeState state, NodeWish::What what, uint32_t machine);
    std::string until_removed(uint32_t machine);
    std::string held_by(uint32_t machine) const;
    std::string missing_copies() const { return sim::missing_copies(cluster_, newest_, running_); }
    const catalogue::Member* entry_of(uint32_t machine) const;
    Machine& at(uint32_t machine) const { return *cluster_.machines()[machine]; }

    Cluster& cluster_;
    Prng prng_;
    std::deque<Stage> stages_;
    std::vector<uint32_t> running_;
    CatalogueView newest_;      // that any node was seen to know
    std::set<uint32_t> going_;  // machines whose nodes it wants to remove
    std::set<uint32_t> accused_;
    std::map<GroupId, LogIndex> to_reach_;  // by the survivor, before the second loss
    GroupId confined_;
    bool is_confined_ = false;  // that group has been seen within its region
    std::string missing_;
    Duration rests_until_{}, next_order_{};
    uint64_t under_faults_ = 0;
};

}  // namespace asterias::sim
