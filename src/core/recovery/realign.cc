#include "core/recovery/realign.h"

#include <algorithm>

#include "core/catalogue/partitions.h"

namespace asterias::recovery {
namespace {

using catalogue::Boundary;
using catalogue::Keyspace;
using catalogue::State;

bool serves(const Keyspace& k) { return k.state == State::Serving || k.state == State::Clearing; }

bool is_being_filled(const Keyspace& k) {
    return k.state == State::Founding || k.state == State::Fencing || k.state == State::Copying;
}

void reopen(Keyspace& k) {
    k.state = State::Opening;
    k.served = true;
}

// For a keyspace that was created while the cluster ran. `unfenced`: `default` lacks its fence.
void realign_created(Keyspace& k, const Boundary& own, bool unfenced, bool default_went_back) {
    const bool was_opened = own.generation > 0 && !own.closed;
    if (is_being_filled(k)) {
        // Clients may have written there, so nothing is copied again. The order that announces a
        // restore leaves a group open, too.
        if (was_opened && k.settings.restore.empty()) reopen(k);
        // The copied keys are newer than those of `default`, and the two must not mix.
        if (own.closed && unfenced && default_went_back) k.state = State::Lifting;
    } else if (!was_opened && (serves(k) || (k.state == State::Opening && !k.served))) {
        k.state = State::Copying;
    } else if (serves(k) && (unfenced || default_went_back)) {
        k.state = State::Clearing;
    }
}

// The sources of a move that is under way stay as they are: the move goes on from there.
void realign_partition(Keyspace& k, const Boundary& own, const catalogue::Catalogue& next) {
    using catalogue::Tenure;
    if (k.tenure == Tenure::Retired && (!own.retired_at || !own.tracked.empty()))
        k.tenure = Tenure::Retiring;
    if (!k.holds() || !serves(*next.find(k.owner_or_self()))) return;
    const auto is_source = [&](Tenure of_targets) {
        return std::ranges::count(move_of(next, k.owner_or_self(), of_targets).sources, k.group(),
                                  &catalogue::Move::Side::group) > 0;
    };
    const bool is_moved =
        own.retired_at || std::ranges::count(own.tracked, catalogue::kAllKeys) > 0;
    if ((k.owner && own.closed) ||
        (is_moved && !is_source(Tenure::Filling) && !is_source(Tenure::Taking)))
        k.retired_at = LogIndex(1);
}

// A move was handed over, but the survivor of a target has missed a part of the copy. If all the
// sources still have their keys, and take no more writes, they hold again and the move goes on.
void resume_move(const Aftermath& groups, const Keyspace& target, catalogue::Catalogue& next) {
    using catalogue::Tenure;
    const KeyspaceId owner = target.owner;
    if (has_tenure(next, owner, Tenure::Taking)) return;
    const auto is_intact = [&groups](const Keyspace& k) {
        const auto own = groups.boundaries.find(k.group());
        return (k.tenure == Tenure::Retiring || k.tenure == Tenure::Retired) &&
               own != groups.boundaries.end() && own->second.retired_at &&
               std::ranges::count(own->second.tracked, catalogue::kAllKeys) > 0;
    };
    kv::Slots moved = target.slots;
    for (kv::Slots before{0, 0}; std::exchange(before, moved) != moved;)
        for (const Keyspace* k : next.parts_of(owner))
            if ((k->holds() || is_intact(*k)) && k->slots.meets(moved))
                moved = {std::min(moved.first, k->slots.first), std::max(moved.end, k->slots.end)};
    catalogue::Catalogue resumed = next;
    call_off(resumed, owner);
    for (Keyspace& k : resumed.keyspaces) {
        if (k.owner_or_self() != owner || !k.slots.meets(moved)) continue;
        if (k.holds()) {
            k.tenure = Tenure::Taking;
        } else if (is_intact(k)) {
            k.tenure = Tenure::Holds;
            k.retired_at = {};
        }
    }
    if (has_each_slot_once(resumed)) next.keyspaces = std::move(resumed.keyspaces);
}

// A name that belongs to no keyspace gets one that is being dropped.
void lift_leftovers(const std::vector<std::string>& names, catalogue::Birth spare,
                    catalogue::Catalogue& next) {
    for (const std::string& name : names) {
        if (name == catalogue::kAllKeys || next.find(name) ||
            next.keyspaces.size() >= catalogue::kGroupsMax ||
            next.next.value >= catalogue::kNumberMax)
            continue;
        next.keyspaces.push_back(
            {.id = next.next, .name = name, .state = State::Lifting, .members = {spare}});
        next.next = KeyspaceId(next.next.value + 1);
    }
}

}  // namespace

void realign(const Aftermath& groups, catalogue::Catalogue& next) {
    const auto boundary_of = [&groups](const Keyspace& k) -> const Boundary* {
        const auto found = groups.boundaries.find(k.group());
        return found == groups.boundaries.end() ? nullptr : &found->second;
    };
    for (size_t i = 0; i < next.keyspaces.size(); ++i) {
        const Keyspace k = next.keyspaces[i];
        const Boundary* own = boundary_of(k);
        if (k.owner && k.holds() && own && !own->filled_at && !own->filling.complete)
            resume_move(groups, k, next);
    }
    std::vector<const Boundary*> of_default;
    for (const Keyspace* holder : next.holders_of(catalogue::kDefault))
        if (const Boundary* known = boundary_of(*holder)) of_default.push_back(known);
    for (Keyspace& k : next.keyspaces) {
        const Boundary* own = boundary_of(k);
        if (own) realign_partition(k, *own, next);
        if (k.id == catalogue::kDefault || k.owner) continue;
        if (k.is_of_facet()) {
            if (own && own->closed && serves(k)) reopen(k);
            continue;
        }
        if (!k.holds()) {
            if (serves(k) && groups.default_went_back) k.state = State::Clearing;
            continue;
        }
        const bool unfenced = std::ranges::any_of(of_default, [&k](const Boundary* one) {
            return !std::ranges::binary_search(one->fenced, k.name);
        });
        if (k.group() <= groups.last_founding) {
            if (own && own->closed && serves(k)) reopen(k);
        } else if (own) {
            realign_created(k, *own, unfenced, groups.default_went_back);
        } else if (serves(k) && groups.default_went_back) {
            k.state = State::Clearing;
        }
    }
    for (const Boundary* one : of_default) {
        lift_leftovers(one->fenced, groups.spare, next);
        lift_leftovers(one->tracked, groups.spare, next);
    }
}

}  // namespace asterias::recovery
