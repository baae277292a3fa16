#include "service/cluster/recovery/words.h"

#include <algorithm>

#include "core/catalogue/rings.h"
#include "service/cluster/health/modes.h"

namespace asterias::node {
namespace {

using recovery::Fate;

constexpr int kLogicalTimeBits = 12;  // the low bits of a HybridTime that hold its counter

WallTime wall_time_of(HybridTime time) {
    return WallTime{static_cast<int64_t>(time.value >> kLogicalTimeBits)};
}

std::string entries_text(uint64_t count) {
    return std::to_string(count) + (count == 1 ? " log entry" : " log entries");
}

std::string loss_of(const Fate& fate, WallTime now) {
    if (fate.loses_nothing) return "no acknowledged write is missing";
    if (fate.group == kSystemGroup)
        return "changes of keyspaces, nodes, users and settings that reached no survivor are lost";
    if (fate.kind == Fate::Kind::Empty)
        return fate.stopped.empty() ? "all keys are lost, because no replica survives"
                                    : "all keys are lost, because the stopped replica is deleted";
    std::string text =
        fate.written ? "writes after " + since(wall_time_of(fate.written), now) + ", may be missing"
                     : "this replica has no write, so all writes may be missing";
    if (fate.missing) text += "; at least " + entries_text(fate.missing) + " will be lost";
    return text;
}

std::string damage_of(const Fate& fate) {
    std::string text;
    for (const NodeId node : fate.damaged)
        text += "; the replica on node " + to_string(node) + " is damaged" +
                (node == fate.node ? "" : ", and is deleted");
    return text;
}

admin::Recovery::Keyspace describe_fate(const Fate& fate, WallTime now) {
    admin::Recovery::Keyspace told{.keyspace = fate.name,
                                   .action = "keep",
                                   .copies = fate.voters,
                                   .surviving = fate.surviving};
    for (const NodeId node : fate.stopped)
        told.stopped.push_back(node.value);
    if (fate.kind == Fate::Kind::Keep) return told;
    // The catalogue is on every node, so `system` is never empty.
    told.action =
        fate.kind == Fate::Kind::Empty && fate.group != kSystemGroup ? "empty" : "recover";
    told.node = fate.node.value;
    told.may_lose_writes = !fate.loses_nothing;
    if (fate.written)
        told.last_write_ms = static_cast<uint64_t>(wall_time_of(fate.written).micros / 1000);
    told.unconfirmed_entries = fate.unconfirmed;
    told.missing_entries = fate.missing;
    told.loss = loss_of(fate, now) + damage_of(fate);
    return told;
}

// Describes the recovery of an `ap` keyspace, whose surviving replicas are all kept.
void describe_ring(const catalogue::Catalogue& next, const catalogue::Keyspace& k,
                   admin::Recovery::Keyspace& told) {
    const auto is_gone = [&next](const catalogue::RingCopy& copy) { return is_lost(next, copy); };
    const auto lost = static_cast<uint64_t>(std::ranges::count_if(k.ring.copies, is_gone));
    told = {.keyspace = k.name,
            .action = told.action == "keep" && lost == 0 ? "keep" : "merge",
            .copies = k.ring.copies.size(),
            .surviving = k.ring.copies.size() - lost};
    if (told.action == "keep") return;
    told.may_lose_writes = lost > 0;
    told.loss = lost == 0 ? "no acknowledged write is missing"
                : lost < k.ring.owners
                    ? "writes that only the lost nodes had are missing"
                    : "keys whose owners are all lost are missing, and so are writes that only "
                      "the lost nodes had";
}

}  // namespace

admin::Recovery describe_plan(const recovery::Plan& plan, const catalogue::Catalogue& known,
                              WallTime now) {
    admin::Recovery told;
    for (const catalogue::Member& member : known.nodes)
        if (!std::ranges::binary_search(plan.lost, member.node))
            told.survivors.push_back(member.node.value);
    for (const NodeId node : plan.lost)
        told.lost.push_back(node.value);
    told.finalizes_upgrade = plan.next.level > known.level;
    for (const Fate& fate : plan.fates) {
        auto& keyspace = told.keyspaces.emplace_back(describe_fate(fate, now));
        if (const catalogue::Keyspace* ring = ring_keyspace_of(plan.next, fate.group))
            describe_ring(plan.next, *ring, keyspace);
        if (keyspace.action == "empty" && !fate.loses_nothing)
            told.without_copy.push_back(fate.name);
    }
    return told;
}

}  // namespace asterias::node
