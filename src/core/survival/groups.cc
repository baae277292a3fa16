#include "core/survival/groups.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::survival {
namespace {

enum class Standing : uint8_t {
    Silent,
    Missing,
    Stopped,
    Unwritable,
    Damaged,
    Unheard,
    Behind,
    Counts
};

Standing standing_of(const Voter& voter, const Group& group, const Replicas& replicas,
                     const Replica& leader) {
    const auto found = replicas.find(voter.node);
    if (found == replicas.end()) return Standing::Silent;
    const Replica* own = found->second;
    if (own && own->is_stopped) return Standing::Stopped;
    if (!own || own->replica != voter.replica) return Standing::Missing;
    if (own->is_unwritable) return Standing::Unwritable;
    if (own->is_damaged) return Standing::Damaged;
    if (!voter.is_heard) return Standing::Unheard;
    if (MUTANT(survival_counts_lagging_replica)) return Standing::Counts;
    // A log that ends in an earlier term may differ from the leader's, however long it is. The
    // leader's own disk can lag too, because the followers alone make a majority.
    const bool has_all = own->last_term == leader.leads_in && own->durable >= group.last;
    return has_all ? Standing::Counts : Standing::Behind;
}

std::string lack_text(NodeId node, Standing standing) {
    const std::string name = "node " + to_string(node);
    if (standing == Standing::Silent) return name + " does not answer";
    if (standing == Standing::Unwritable)
        return "the data directory of " + name + " is gone, or does not take a write in time";
    return "the replica on " + name +
           (standing == Standing::Missing   ? " is not built yet"
            : standing == Standing::Stopped ? " is stopped"
            : standing == Standing::Damaged ? " is damaged or lacks values"
            : standing == Standing::Unheard ? " does not reach its leader"
                                            : " has not caught up");
}

uint32_t majority_of(size_t voters) { return static_cast<uint32_t>(voters / 2 + 1); }

void add_once(std::vector<NodeId>& nodes, NodeId node) {
    if (std::ranges::count(nodes, node) == 0) nodes.push_back(node);
}

// Adds the conditions of one set of voters.
void add_voters(const std::vector<Voter>& voters, const Group& group, const Replicas& replicas,
                Holding& holding) {
    Spread& spread = holding.spread;
    const Replica& leader = *leader_among(replicas);
    Need majority{.count = majority_of(voters.size())}, awaited{.count = 0}, writers;
    for (const Voter& voter : voters) {
        const Standing standing = standing_of(voter, group, replicas, leader);
        const bool is_awaited =
            group.waits_for_all && std::ranges::count(group.excused, voter.node) == 0;
        awaited.count += is_awaited;
        if (standing >= Standing::Damaged) writers.nodes.push_back(voter.node);
        if (standing != Standing::Counts) {
            if (spread.lack.empty()) spread.lack = lack_text(voter.node, standing);
            holding.may_improve |= standing == Standing::Missing || standing >= Standing::Unheard;
            continue;
        }
        majority.nodes.push_back(voter.node);
        if (is_awaited) awaited.nodes.push_back(voter.node);
        if (!voter.is_witness) add_once(spread.holders, voter.node);
    }
    // A write is acknowledged when it is on so many disks, which may be any of the writers'.
    const uint32_t disks = std::max(majority.count, awaited.count);
    const auto writing = static_cast<uint32_t>(writers.nodes.size());
    writers.count = writing - std::min(writing, disks) + 1;
    spread.to_keep.push_back(std::move(writers));
    spread.to_serve.push_back(std::move(majority));
    if (awaited.count > 0) spread.to_serve.push_back(std::move(awaited));
}

}  // namespace

const Replica* leader_among(const Replicas& replicas) {
    const Replica* leader = nullptr;
    for (const auto& [node, replica] : replicas)
        if (replica && replica->leads_in > (leader ? leader->leads_in : Term())) leader = replica;
    return leader;
}

Holding holding_of(const Group& group, const Replicas& replicas) {
    const Replica& leader = *leader_among(replicas);
    Holding holding{{.what = group.what, .is_raft_group = true, .group = leader.group}};
    add_voters(leader.voters, group, replicas, holding);
    if (!leader.outgoing.empty()) add_voters(leader.outgoing, group, replicas, holding);

    Spread& spread = holding.spread;
    const auto witnesses =
        static_cast<uint32_t>(std::ranges::count(leader.voters, true, &Voter::is_witness));
    const uint32_t spare = std::max(group.wanted, 1U) - 1, voters = spare + 1 + witnesses;
    const bool is_on_all = group.waits_for_all && group.excused.empty();
    spread.promised = is_on_all ? spare : std::min(spare, majority_of(voters) - 1);
    spread.promised_serving =
        group.waits_for_all ? 0 : std::min(spare, voters - majority_of(voters));
    if (const size_t data = leader.voters.size() - witnesses;
        spread.lack.empty() && data < group.wanted)
        spread.lack = "it has " + std::to_string(data) + " of its " + std::to_string(group.wanted) +
                      " replicas";
    return holding;
}

std::string obstacle_to_removal(const Group& group, const Replicas& replicas, NodeId node,
                                bool is_replaced) {
    const Replica& leader = *leader_among(replicas);
    const auto going = std::ranges::find(leader.voters, node, &Voter::node);
    if (going == leader.voters.end() || leader.voters.size() == 1) return {};
    uint32_t holders = 0;
    std::string lack;
    for (const Voter& voter : leader.voters) {
        if (voter.node == node) continue;
        const Standing standing = standing_of(voter, group, replicas, leader);
        holders += standing == Standing::Counts && !voter.is_witness;
        if (standing != Standing::Counts && lack.empty()) lack = lack_text(voter.node, standing);
    }
    if (lack.empty()) return {};
    const bool counts = standing_of(*going, group, replicas, leader) == Standing::Counts;
    if (counts && is_replaced && replicas.at(node) == &leader) return {};
    if (holders == 0) return "no other replica is sound and has caught up: " + lack;
    if (!counts || is_replaced || holders >= group.wanted) return {};
    return "only " + std::to_string(holders) + " of " + std::to_string(group.wanted) +
           " replicas would be sound and have caught up: " + lack;
}

}  // namespace asterias::survival
