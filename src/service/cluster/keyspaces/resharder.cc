#include "service/cluster/keyspaces/resharder.h"

#include <set>

#include "core/catalogue/nodes.h"
#include "core/site/phase.h"
#include "service/cluster/calls.h"

namespace asterias::node {
namespace {

using catalogue::Catalogue;
using catalogue::Tenure;
using What = catalogue::Order::What;

// A retired group outlives any command, so that it can tell gateways that its keys have moved.
constexpr Duration kRetiredTime = seconds(15);

Orders::Sides with_tenure(const Catalogue& now, KeyspaceId owner, Tenure tenure) {
    Orders::Sides sides;
    for (const catalogue::Keyspace* k : now.parts_of(owner))
        if (k->tenure == tenure) sides.push_back({k->group(), k->slots});
    return sides;
}

Orders::Sides to_be_reopened(const Catalogue& now, KeyspaceId owner) {
    Orders::Sides sides;
    for (const catalogue::Keyspace* k : now.parts_of(owner))
        if (is_to_be_reopened(*k)) sides.push_back({k->group(), k->slots});
    return sides;
}

bool all_have(const Catalogue& now, const Orders::Sides& groups, Tenure tenure) {
    return std::ranges::all_of(groups, [&](const catalogue::Move::Side& side) {
        const catalogue::Keyspace* k = now.of(side.group);
        return k && k->tenure == tenure;
    });
}

// `access` must outlive the task.
port::Task<std::set<NodeId>> nodes_holding(ClusterAccess& access, GroupId group) {
    const auto answers = co_await access.call_reachable(kGroups, {}, ClusterAccess::kAsk);
    std::set<NodeId> nodes;
    for (const auto& [node, answer] : answers)
        for (wire::Reader in(answer); in.ok() && !in.at_end();)
            if (GroupId(in.varint()) == group) nodes.insert(node);
    co_return nodes;
}

using catalogue::Catalogue;

constexpr Duration kSizerInterval = seconds(5);
constexpr Duration kSplitAfter = seconds(10), kMergeAfter = seconds(600);

bool follows_use(const Catalogue& known, const catalogue::Keyspace& k) {
    return !k.owner && k.partitions == 0 && may_begin_move(known, k);
}

// Begins a move if holders and wanted partitions are still those of `known`. What an operator
// has placed stays on its nodes. True if the move has begun. Errors: those of change_catalogue()
// and with_move(). `access` outlives the task.
port::Task<Result<bool>> begin_move(ClusterAccess& access, CataloguePtr known, KeyspaceId owner,
                                    std::vector<kv::Slots> targets) {
    std::set<NodeId> placed;
    if (const catalogue::Keyspace& source = first_source(*known, owner, targets); source.pinned)
        placed = co_await nodes_holding(access, source.group());
    bool is_begun = false;
    CO_TRY(co_await access.change_catalogue([&](const Catalogue& now) -> Result<Catalogue> {
        const catalogue::Keyspace* k = now.find(owner);
        is_begun = k && site::expect_primary(now) &&
                   k->partitions == known->find(owner)->partitions && may_begin_move(now, *k) &&
                   held_slots(now, owner) == held_slots(*known, owner);
        if (!is_begun) return now;
        std::vector<catalogue::Birth> all = access.births(now), own = all;
        std::erase_if(own, [&placed](const auto& one) { return !placed.contains(one.node); });
        return with_move(now, owner, targets, own.size() >= k->copies ? own : all);
    }));
    co_return is_begun;
}

}  // namespace

Orders::Sides Resharder::expired(const Catalogue& now, const catalogue::Keyspace& owner) {
    std::erase_if(retired_since_, [&now](const auto& one) { return !now.of(one.first); });
    const Duration stay = std::max<Duration>(kRetiredTime, milliseconds(owner.settings.history_ms));
    Orders::Sides sides = with_tenure(now, owner.id, Tenure::Retired);
    std::erase_if(sides, [&](const catalogue::Move::Side& side) {
        return side.group == owner.group() ||
               access_.now() - retired_since_.try_emplace(side.group, access_.now()).first->second <
                   stay;
    });
    return sides;
}

bool Resharder::is_due(const Catalogue& now, const catalogue::Keyspace& owner) {
    return has_move(now, owner.id) || !to_be_reopened(now, owner.id).empty() ||
           has_tenure(now, owner.id, Tenure::Retiring) || !expired(now, owner).empty() ||
           (may_begin_move(now, owner) && !next_targets(now, owner).empty());
}

port::Task<bool> Resharder::store(Orders::Sides groups, Tenure tenure, Change change) {
    bool is_changed = false;
    const auto stored = co_await access_.change_catalogue([&](const Catalogue& now) {
        is_changed = all_have(now, groups, tenure);
        return is_changed ? change(now) : now;
    });
    co_return stored&& is_changed;
}

port::Task<bool> Resharder::step(CataloguePtr now, KeyspaceId owner) {
    const Orders orders{access_, now->generation};
    if (const auto closed = to_be_reopened(*now, owner); !closed.empty()) {
        if (!co_await orders.give(closed, What::Open, std::string(catalogue::kAllKeys)))
            co_return false;
        co_return co_await store(closed, Tenure::Holds, [&closed](const Catalogue& newest) {
            Catalogue next = changed(newest);
            for (const catalogue::Move::Side& side : closed)
                in(next, catalogue::keyspace_of(side.group)).retired_at = {};
            return next;
        });
    }
    if (const auto move = move_of(*now, owner, Tenure::Taking); !move.targets.empty())
        co_return co_await fill(orders, owner, move, Tenure::Taking);
    if (const auto move = move_of(*now, owner, Tenure::CalledOff); !move.targets.empty()) {
        if (!co_await orders.give(move.sources, What::Lift, move.tracked_name())) co_return false;
        co_return co_await store(move.targets, Tenure::CalledOff, [&move](const Catalogue& newest) {
            return without_partitions(newest, move.targets);
        });
    }
    if (const auto retiring = with_tenure(*now, owner, Tenure::Retiring); !retiring.empty()) {
        if (co_await orders.give(retiring, What::Release, {}))
            co_return co_await store(
                retiring, Tenure::Retiring, [&retiring](const Catalogue& newest) {
                    Catalogue next = changed(newest);
                    for (const catalogue::Move::Side& side : retiring)
                        in(next, catalogue::keyspace_of(side.group)).tenure = Tenure::Retired;
                    return next;
                });
    }
    if (const auto move = move_of(*now, owner, Tenure::Filling); !move.targets.empty())
        co_return co_await fill(orders, owner, move, Tenure::Filling);
    if (co_await remove(expired(*now, *now->find(owner)))) co_return true;
    co_return co_await begin(now, owner);
}

port::Task<bool> Resharder::begin(CataloguePtr known, KeyspaceId owner) {
    const catalogue::Keyspace& k = *known->find(owner);
    const auto targets = next_targets(*known, k);
    if (targets.empty() || !may_begin_move(*known, k)) co_return false;
    const auto is_begun = co_await begin_move(access_, known, owner, targets);
    if (!is_begun.value_or(false)) co_return false;
    log_.info("keyspace " + k.name + ": slots " + std::to_string(targets.front().first) + " to " +
              std::to_string(targets.back().end - 1) + " move into " +
              std::to_string(targets.size()) +
              (targets.size() == 1 ? " new partition" : " new partitions"));
    co_return true;
}

port::Task<bool> Resharder::fill(Orders orders, KeyspaceId owner, catalogue::Move move,
                                 Tenure tenure) {
    const auto is_wanted = [&] { return all_have(*access_.catalogue(), move.targets, tenure); };
    Filler filler(orders, move, is_wanted, moved_bytes_);
    if (!co_await filler.catch_up()) co_return false;
    // Once this change is stored, the move cannot be cancelled.
    if (tenure == Tenure::Filling)
        co_return co_await store(move.targets, tenure, [owner](const Catalogue& newest) {
            return catalogue::with_tenure(newest, owner, Tenure::Filling, Tenure::Taking);
        });
    const Instant stopped = access_.now();
    const auto retired = co_await orders.give(move.sources, What::Retire, {});
    if (!retired || !co_await filler.complete(*retired)) co_return false;
    if (!co_await orders.give(move.targets, What::Open, {})) co_return false;
    std::vector<LogIndex> retired_at;
    for (const Orders::Done& done : *retired)
        retired_at.emplace_back(done.reply.integer);
    const bool stored = co_await store(move.targets, tenure, [&](const Catalogue& newest) {
        return handed_over(newest, move, retired_at);
    });
    if (const catalogue::Keyspace* k = access_.catalogue()->find(owner); k && stored)
        log_.info("keyspace " + k->name + ": the new partitions serve, after a pause of " +
                  std::to_string((access_.now() - stopped) / milliseconds(1)) + " ms");
    co_return stored;
}

// Removes retired groups, except those that still store the decision of a transaction.
port::Task<bool> Resharder::remove(Orders::Sides retired) {
    ClusterAccess::Questions questions;
    for (const catalogue::Move::Side& side : retired)
        questions.emplace_back(side.group, txn::command_of({.what = txn::Step::What::List}));
    const auto outcomes = co_await access_.ask_all(std::move(questions));
    Orders::Sides finished;
    for (size_t i = 0; i < outcomes.size(); ++i)
        if (outcomes[i].reply == kv::Reply::bulk({})) finished.push_back(retired[i]);
    if (finished.empty()) co_return false;
    co_return co_await store(finished, Tenure::Retired, [&finished](const Catalogue& newest) {
        return without_partitions(newest, finished);
    });
}

port::Task<> Sizer::run() {
    while (!access_.closing()) {
        const CataloguePtr known = access_.catalogue();
        std::vector<KeyspaceId> owners;
        for (const catalogue::Keyspace& k : known->keyspaces)
            if (follows_use(*known, k) && site::expect_primary(*known)) owners.push_back(k.id);
        if (!owners.empty() && co_await access_.leads_system())
            co_await look(known, owners);
        else
            wishes_.clear();
        co_await access_.pause(owners.empty() ? seconds(3600) : kSizerInterval,
                               owners.empty() ? known->generation : UINT64_MAX);
    }
}

std::vector<kv::Slots> Sizer::targets_for(const Catalogue& known, KeyspaceId owner,
                                          const GroupUses& uses) const {
    std::vector<catalogue::PartUse> parts;
    for (const catalogue::Keyspace* holder : known.holders_of(owner)) {
        const auto found = uses.find(holder->group());
        if (found == uses.end() || !found->second.is_weighed) return {};
        const GroupUse& use = found->second;
        parts.push_back({holder->slots, use.bytes, use.load, use.heaviest.percent,
                         use.hottest.empty() ? 0 : use.hottest.front().percent});
    }
    // The other nodes are taken to be like this one.
    const size_t cores = active_nodes(known) * access_.shards().size();
    return targets_by_use(parts, {options_.split_bytes, options_.split_load, cores});
}

port::Task<> Sizer::look(CataloguePtr known, std::vector<KeyspaceId> owners) {
    const GroupUses uses = co_await usage_.read(owners.size() == 1 ? owners[0] : KeyspaceId());
    const std::map<KeyspaceId, Wish> before = std::exchange(wishes_, {});
    for (const KeyspaceId owner : owners) {
        std::vector<kv::Slots> targets = targets_for(*known, owner, uses);
        if (targets.empty()) continue;
        Wish wish{{targets.front().first, targets.back().end}, targets.size() > 1, access_.now()};
        // Under an even load, one partition after the other is the worst.
        if (const auto old = before.find(owner); old != before.end() &&
                                                 old->second.splits == wish.splits &&
                                                 (wish.splits || old->second.moved == wish.moved))
            wish.since = old->second.since;
        if (access_.now() - wish.since < (wish.splits ? kSplitAfter : kMergeAfter))
            wishes_[owner] = wish;
        else
            co_await begin(known, owner, std::move(targets));
    }
}

port::Task<> Sizer::begin(CataloguePtr known, KeyspaceId owner, std::vector<kv::Slots> targets) {
    const auto is_begun = co_await begin_move(access_, known, owner, targets);
    const std::string slots = "keyspace " + known->find(owner)->name + ": slots " +
                              std::to_string(targets.front().first) + " to " +
                              std::to_string(targets.back().end - 1);
    if (!is_begun)
        log_.warn(slots + " cannot move now: " + is_begun.error().context);
    else if (*is_begun && targets.size() > 1)
        log_.info(slots + " are above split-bytes or split-load, and move into " +
                  std::to_string(targets.size()) + " new partitions");
    else if (*is_begun)
        log_.info(slots + " are little used, and move into one partition");
}

}  // namespace asterias::node
