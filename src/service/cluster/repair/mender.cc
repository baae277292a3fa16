#include "service/cluster/repair/mender.h"

#include <algorithm>
#include <set>

#include "service/cluster/calls.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

using Next = RepairStep::Kind;

constexpr Duration kMenderAtWork = milliseconds(200), kMenderAtRest = seconds(2);
constexpr Duration kMenderOrderTime = seconds(6);

const placement::Group* group_in(const ClusterView& seen, GroupId group) {
    const auto found = std::ranges::find(seen.view.groups, group, &placement::Group::id);
    return found == seen.view.groups.end() ? nullptr : &*found;
}

}  // namespace

Mender::Mender(ClusterAccess& access, Surveyor& surveyor, ReplicaChanger& replicas,
               const RepairOptions& options, Registry& registry, Log log)
    : access_(access),
      surveyor_(surveyor),
      replicas_(replicas),
      options_(options),
      log_(log.named("repair")),
      finished_(registry.counter("asterias_repairs_total",
                                 "Repairs of a replica or a directory that this node finished.")),
      open_(registry.gauge("asterias_repairs_under_way",
                           "Replicas and directories in the cluster that are being rebuilt.")),
      doubts_(registry.gauge("asterias_repairs_refused",
                             "Keyspaces with a faulty replica that is not being repaired.")),
      scrubbed_(registry.gauge(
          "asterias_scrub_last_pass_seconds",
          "End of the last pass of the scrub, in seconds since 1970, or 0 before the first.")) {}

port::Task<> Mender::run() {
    while (!access_.closing()) {
        const CataloguePtr known = access_.catalogue();
        const Ledger ledger = ledger_of(*known);
        const auto open = std::ranges::count(ledger.repairs, false, &Repair::done);
        open_.set(open);
        doubts_.set(std::ssize(ledger.doubts));
        scrubbed_.set(ledger.scrubbed_ms / 1000);
        bool at_work = false;
        if ((open > 0 || !ledger.doubts.empty()) && co_await access_.leads_system()) {
            if (open > 0) at_work = co_await round(ledger);
            co_await review(ledger);
        }
        co_await access_.pause(at_work ? kMenderAtWork : kMenderAtRest, known->generation);
    }
}

// Returns false if all repairs are waiting for nodes that are down.
port::Task<bool> Mender::round(Ledger ledger) {
    const ClusterView seen = co_await surveyor_.survey();
    std::set<GroupId> busy;
    bool at_work = false;
    for (const Repair& repair : ledger.repairs) {
        const placement::Node* node = seen.view.find(repair.node);
        if (repair.done || !node || access_.closing()) continue;
        if (node->active && !node->up()) continue;
        at_work = true;
        Next step = Next::GiveUp;  // the balancer moves the replicas of a leaving node
        if (node->active && repair.life)
            step = co_await refill_directory(seen, repair);
        else if (node->active && !repair.copies.empty())
            step = busy.insert(repair.copies[0].group).second ? co_await mend_copy(seen, repair)
                                                              : Next::Wait;
        if (step != Next::Done && step != Next::GiveUp) continue;
        const bool stored = co_await edit_ledger(access_, [repair, step](Ledger& now) {
            if (step == Next::Done) now.finish(repair);
            std::erase(now.repairs, repair);
        });
        if (!stored) continue;
        if (step == Next::Done) finished_.add();
        log_.warn("the repair on node " + to_string(repair.node) + " is " +
                  (step == Next::Done ? "complete" : "given up") + ". Its cause: " + repair.why);
    }
    co_return at_work;
}

// `seen` is read before the member list, so a membership change in between causes a refusal.
port::Task<Next> Mender::mend_copy(const ClusterView& seen, Repair repair) {
    const FaultyCopy& copy = repair.copies[0];
    const placement::Group* group = group_in(seen, copy.group);
    if (!group) co_return Next::GiveUp;
    if (!group->leader) co_return Next::Wait;
    const auto members = co_await replicas_.members(group->name);
    if (!members) co_return Next::Wait;
    const RepairStep step = next_step(copy, repair.node, *members);
    const auto* held = members->on(repair.node.value);
    // With repairs turned off, a replica that has already been removed is still rebuilt.
    if (!options_.repairs() && held && held->replica == copy.replica.value) co_return Next::GiveUp;
    ReplicaChange order{.keyspace = group->name, .node = repair.node, .from = {}};
    if (step.kind == Next::Transfer) {
        order.what = ReplicaChange::What::Transfer;
        order.node = step.to;
    } else if (step.kind == Next::Remove) {
        order.what = ReplicaChange::What::Remove;
        order.force = true;
    } else if (step.kind == Next::Add) {
        order.what = ReplicaChange::What::Add;
        order.witness = copy.witness;
    } else {
        co_return step.kind;
    }
    co_await give(seen, copy.group, std::move(order));
    co_return step.kind;
}

// The old replicas left their groups before the new directory replaced the damaged one. The
// balancer may add replicas too, but not to a manually placed keyspace, and not while it is off.
port::Task<Next> Mender::refill_directory(const ClusterView& seen, Repair repair) {
    if (seen.catalogue->find(repair.node)->life <= *repair.life) co_return Next::Wait;
    if (std::ranges::count(seen.view.groups, repair.node, &placement::Group::learner))
        co_return Next::Wait;
    Next state = Next::Done;
    for (const FaultyCopy& copy : repair.copies) {
        const placement::Group* group = group_in(seen, copy.group);
        if (!group || group->votes(repair.node) || group->voters.size() >= copy.voters) continue;
        state = Next::Wait;
        if (!group->leader || group->changing || seen.view.find(repair.node)->room <= group->bytes)
            continue;
        const ReplicaChange order{
            ReplicaChange::What::Add, group->name, repair.node, {}, copy.witness};
        co_await give(seen, copy.group, order);
        break;
    }
    co_return state;
}

port::Task<> Mender::give(const ClusterView& seen, GroupId group, ReplicaChange order) {
    const auto leader = member_named(*seen.catalogue, group_in(seen, group)->leader);
    if (!leader || access_.closing()) co_return;
    order.planned_for = seen.memberships.at(group);
    const auto answer = co_await access_.call(*leader, kReplica, encode(order), kMenderOrderTime);
    log_.info("keyspace " + order.keyspace + ": " + describe(order) +
              (answer ? "" : ": " + answer.error().context));
    if (!answer) co_await access_.pause(kMenderAtWork * 4);
}

// Drops outdated ledger entries, such as faults of replicas that an operator has removed.
port::Task<> Mender::review(Ledger ledger) {
    std::vector<Doubt> settled;
    for (const Doubt& doubt : ledger.doubts) {
        const std::string name = keyspace_name(*access_.catalogue(), doubt.group);
        if (name.empty() || access_.closing() || !access_.first().router().leader_of(doubt.group))
            continue;
        const auto members = co_await replicas_.members(name);
        if (members && std::ranges::any_of(doubt.replicas, [&](ReplicaId replica) {
                return !std::ranges::count(members->members, replica.value,
                                           &admin::GroupMembers::Member::replica);
            }))
            settled.push_back(doubt);
    }
    Ledger pruned = ledger;
    pruned.prune(*access_.catalogue(), access_.wall());
    if (settled.empty() && pruned == ledger) co_return;
    co_await edit_ledger(access_, [settled](Ledger& now) {
        for (const Doubt& doubt : settled)
            std::erase(now.doubts, doubt);
    });
}

}  // namespace asterias::node
