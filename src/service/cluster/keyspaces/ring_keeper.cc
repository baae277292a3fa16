#include "service/cluster/keyspaces/ring_keeper.h"

#include "core/catalogue/rings.h"
#include "core/site/phase.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

using catalogue::Catalogue;
using catalogue::RingCopy;

constexpr Duration kRingLook = milliseconds(500), kRingRest = seconds(60);
// For a catalogue to reach the gateways, which then write to the next ring, too.
constexpr Duration kRingSpread = seconds(1);
constexpr Duration kGivenUpAfter = seconds(10);

}  // namespace

bool RingKeeper::is_given_up(const RingCopy& copy) {
    const CataloguePtr known = access_.catalogue();
    if (is_lost(*known, copy)) return true;
    if (known->find(copy.node)->state != catalogue::NodeState::Leaving ||
        access_.first().rings().links().can_reach(&copy)) {
        silent_since_.erase(copy.id);
        return false;
    }
    const Instant since = silent_since_.try_emplace(copy.id, access_.now()).first->second;
    return access_.now() - since >= kGivenUpAfter;
}

// A majority of the present owners will do. The others hand over what they have when they return.
port::Task<bool> RingKeeper::fill_next_ring(ap::PlacementPtr placement) {
    ap::Coordinator& rings = access_.first().rings();
    ap::Copies up, given_up, lost;
    for (const RingCopy& copy : placement->ring().copies) {
        if (rings.links().can_reach(&copy)) up.push_back(&copy);
        if (is_given_up(copy)) given_up.push_back(&copy);
        if (is_lost(*access_.catalogue(), copy)) lost.push_back(&copy);
    }
    std::map<std::pair<GroupId, GroupId>, ap::Mask> work;  // by target and source
    for (size_t segment = 0; segment < ap::kSegments; ++segment) {
        const ap::Copies& owners = placement->owners(segment);
        const auto count_in = [&owners](const ap::Copies& some) {
            return std::ranges::count_if(owners, std::bind_front(ap::is_among, std::cref(some)));
        };
        const bool has_sources = 2 * count_in(up) > std::ssize(owners) - count_in(given_up) ||
                                 count_in(lost) == std::ssize(owners);
        for (const RingCopy* target : placement->next_owners(segment)) {
            if (ap::is_among(owners, target)) continue;
            if (!has_sources || !ap::is_among(up, target)) co_return false;
            for (const RingCopy* source : owners)
                if (ap::is_among(up, source)) work[{target->group(), source->group()}].add(segment);
        }
    }
    for (const auto& [pair, segments] : work) {
        const auto filled = co_await rings.exchange().compare(placement->find(pair.second),
                                                              placement->find(pair.first), segments,
                                                              ap::Exchange::Way::ToOther);
        if (!filled) co_return false;
    }
    co_return true;
}

port::Task<> RingKeeper::remove_left(ap::PlacementPtr placement) {
    ap::Coordinator& rings = access_.first().rings();
    for (const RingCopy& copy : placement->ring().copies) {
        if (copy.standing != RingCopy::Standing::Left) continue;
        if (!is_given_up(copy)) {
            if (!rings.links().can_reach(&copy)) continue;
            ap::Order seal{.verb = ap::Verb::Seal};
            const auto sealed = co_await rings.exchange().ask(&copy, std::move(seal));
            if (!sealed || sealed->stop != ap::Stop::Sealed) continue;
        }
        const auto without = [&copy](const Catalogue& now) {
            return without_ring_copy(now, copy.id);
        };
        if (co_await access_.change_catalogue(without)) silent_since_.erase(copy.id);
    }
}

port::Task<> RingKeeper::keep(KeyspaceId id) {
    const CataloguePtr known = access_.catalogue();
    const ap::ViewPtr view = access_.first().rings().view_of(id);
    if (!view || known->find(id)->state != catalogue::State::Serving) co_return;
    const auto wanted = [this, id](const Catalogue& now) {
        return now.find(id) ? with_wanted_ring(now, id, access_.births(now)) : now;
    };
    if (wanted(*known).generation != known->generation) {
        if (co_await access_.change_catalogue(wanted)) co_await access_.pause(kRingSpread);
        co_return;
    }
    co_await remove_left(view->placement);
    if (!view->placement->is_changing() || !co_await fill_next_ring(view->placement)) co_return;
    const auto switched = [&view, id](const Catalogue& now) {
        const catalogue::Keyspace* k = now.find(id);
        return k && k->ring == view->placement->ring() ? with_next_ring(now, id) : now;
    };
    const auto next = co_await access_.change_catalogue(switched);
    if (next && next->find(id) && next->find(id)->ring.next_owners == 0)
        log_.info("keyspace " + next->find(id)->name + ": its ring has changed");
}

port::Task<> RingKeeper::run() {
    while (!access_.closing()) {
        const CataloguePtr known = access_.catalogue();
        std::vector<KeyspaceId> rings;
        for (const catalogue::Keyspace& k : known->keyspaces)
            if (k.settings.mode == dial::Mode::Ap) rings.push_back(k.id);
        if (!site::takes_writes(site::phase_of(*known))) rings.clear();
        if (!rings.empty() && co_await access_.leads_system())
            for (const KeyspaceId id : rings)
                co_await keep(id);
        else
            silent_since_.clear();
        co_await access_.pause(rings.empty() ? kRingRest : kRingLook, known->generation);
    }
}

}  // namespace asterias::node
