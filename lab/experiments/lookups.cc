// Experiments on finding the owner of a key. Members start with the tables of a settled overlay.
#include <algorithm>

#include "base/hash.h"
#include "core/dht/kademlia.h"
#include "core/dynamo/ring.h"
#include "lab/experiments/experiments.h"
#include "lab/protocols/lookup/router.h"
#include "lab/world/swarm.h"

namespace asterias::lab {
namespace {

constexpr size_t kLookups = 2000, kRoundsMax = 120;
using Slice = std::span<const NodeId>;

peer::Members by_position(peer::Members members) {
    std::ranges::sort(members, {}, peer::position_of);
    return members;
}

NodeId successor_of(Slice sorted, uint64_t key) {
    const auto found = std::ranges::lower_bound(sorted, key, {}, peer::position_of);
    return found == sorted.end() ? sorted.front() : *found;
}

// Splits a subtree into the half that agrees with `key` in this bit, and the other half.
std::pair<Slice, Slice> split(Slice subtree, uint64_t key, uint64_t bit) {
    const auto middle = std::ranges::partition_point(
        subtree, [bit](NodeId member) { return !(peer::position_of(member) & bit); });
    const Slice low(subtree.begin(), middle), high(middle, subtree.end());
    return key & bit ? std::pair(high, low) : std::pair(low, high);
}

NodeId nearest_by_xor(Slice sorted, uint64_t key) {
    for (uint64_t bit = uint64_t{1} << 63; sorted.size() > 1; bit >>= 1) {
        const auto [same, other] = split(sorted, key, bit);
        sorted = same.empty() ? other : same;
    }
    return sorted.front();
}

// Random look-ups from the side of n1, judged against the members that are really there.
class Lookups {
public:
    using Owner = std::function<NodeId(Slice sorted, uint64_t key)>;
    Lookups(Lab& lab, Network& net, Owner owner)
        : faults_(lab.settings.faults), net_(net), owner_(std::move(owner)) {}

    void run(auto& swarm) {
        net_.inflict(faults_);
        present_ = by_position(net_.reached_by(kFirst));
        swarm.start(kRound, Ticks::Together);
        for (size_t i = 0; i < kLookups; ++i) {
            const uint64_t key = *open_.insert(net_.prng().next()).first;
            swarm.act(net_.any_of(present_), [key](auto& core) { core.look_up(key); });
            // The first few run alone, to be followed in a replay.
            net_.run_for(i < 3 ? kRound : milliseconds(1));
        }
        rounds_until(net_, kRoundsMax, [this] { return open_.empty(); });
        net_.check("every look-up finds the owner",
                   unless_zero(kLookups - right_, "failed look-ups"), !faults_.any());
    }

    // False for a repeated answer.
    bool answered(uint64_t key, NodeId owner) {
        if (open_.erase(key) == 0) return false;
        right_ += owner == owner_(present_, key);
        return true;
    }
    double percent_right() const { return 100 * ratio(right_, kLookups); }

private:
    Faults faults_;
    Network& net_;
    Owner owner_;
    peer::Members present_;
    std::set<uint64_t> open_;
    size_t right_ = 0;
};

Sample count_hops(Network& net, Lookups& lookups,
                  const std::function<lookup::Router(NodeId)>& make) {
    Sample hops;
    Swarm<lookup::Router> swarm(net, make, [&](lookup::Router& core) {
        for (const lookup::Arrived& result : core.take_results())
            if (lookups.answered(result.key, result.owner)) hops.add(result.hops);
    });
    lookups.run(swarm);
    return hops;
}

peer::Members chord_table(Slice sorted, NodeId member) {
    constexpr int kSuccessors = 4;
    peer::Members table;
    const auto add = [&](uint64_t key) {
        const NodeId found = successor_of(sorted, key);
        if (!peer::contains(table, found)) table.push_back(found);
        return found;
    };
    NodeId last = member;
    for (int i = 0; i < kSuccessors; ++i)
        last = add(peer::position_of(last) + 1);
    for (uint64_t reach = uint64_t{1} << 63;
         add(peer::position_of(member) + reach) != table.front();)
        reach /= 2;
    return table;
}

dht::Kademlia settled_kademlia(Slice subtree, NodeId member, Prng& prng) {
    constexpr size_t kDraws = 2 * dht::kCopies;
    dht::Kademlia core(member, prng.split());
    for (uint64_t bit = uint64_t{1} << 63; subtree.size() > 1; bit >>= 1) {
        const auto [same, other] = split(subtree, peer::position_of(member), bit);
        const bool all = other.size() <= dht::kCopies;
        for (size_t i = 0; i < (all ? other.size() : kDraws); ++i)
            core.meet(other[all ? i : prng.below(other.size())]);
        subtree = same;
    }
    return core;
}

double largest_share(const quorum::Ring& ring) {
    double largest = 0;
    for (const auto& [member, share] : ring.shares())
        largest = std::max(largest, share);
    return largest * static_cast<double>(ring.members().size());
}

}  // namespace

void run_chord(Lab& lab) {
    Network net(lab, "Chord");
    const peer::Members sorted = by_position(net.members());
    const auto geometry = std::make_shared<lookup::Chord>();
    Lookups lookups(lab, net, successor_of);
    const Sample hops = count_hops(net, lookups, [&](NodeId member) {
        return lookup::Router(member, chord_table(sorted, member), geometry);
    });
    Figures figures(lab, "Look-ups on a Chord ring");
    figures.add("hops, mean", hops.mean(), 1, {{10'000, 7.5}, {100'000, 9.2}});
    figures.add("hops, 99th percentile", hops.quantile(0.99), 0, {{10'000, 11}, {100'000, 14}});
    figures.add("hops, most", hops.quantile(1), 0, {{10'000, 13}, {100'000, 16}});
    figures.add("owner found, %", lookups.percent_right(), 1);
}

void run_grid(Lab& lab) {
    Figures figures(lab, "Look-ups on a torus");
    const auto measure = [&](uint32_t dimensions, Figures::References references) {
        const auto torus = std::make_shared<lookup::Torus>(dimensions, lab.settings.members);
        const std::string name = std::to_string(dimensions) + " dimensions";
        Network net(lab, name, torus->cells());
        Lookups lookups(lab, net,
                        [&](Slice, uint64_t key) { return NodeId(key % torus->cells() + 1); });
        const Sample hops = count_hops(net, lookups, [&](NodeId member) {
            return lookup::Router(member, torus->neighbours(member), torus);
        });
        figures.add(name + ": members that fit", static_cast<double>(torus->cells()), 0);
        figures.add(name + ": hops, mean", hops.mean(), 1, references);
        figures.add(name + ": owner found, %", lookups.percent_right(), 1);
    };
    measure(2, {{10'000, 50}, {100'000, 158}});
    measure(4, {{10'000, 10}, {100'000, 18}});
}

void run_kademlia(Lab& lab) {
    Network net(lab, "Kademlia");
    const peer::Members sorted = by_position(net.members());
    Lookups lookups(lab, net, nearest_by_xor);
    Sample rounds, requests;
    bool has_values = false;
    std::set<uint64_t> open;
    size_t found = 0;
    Swarm<dht::Kademlia> swarm(
        net, [&](NodeId member) { return settled_kademlia(sorted, member, net.prng()); },
        [&](dht::Kademlia& core) {
            for (const dht::DhtOutcome& result : core.take_outcomes()) {
                if (has_values) {
                    found += result.value == std::to_string(result.position);
                    open.erase(result.position);
                    continue;
                }
                lookups.answered(result.position, result.nearest);
                rounds.add(std::max(result.hops, 1U) - 1);
                requests.add(result.requests);
            }
        });
    lookups.run(swarm);
    Figures figures(lab, "Look-ups by Kademlia, k=20, 3 requests at once");
    figures.add("rounds until the nearest is known, mean", rounds.mean(), 2,
                {{10'000, 1.5}, {100'000, 1.9}});
    figures.add("rounds, 99th percentile", rounds.quantile(0.99), 0, {{10'000, 2}, {100'000, 3}});
    figures.add("requests, mean", requests.mean(), 1, {{10'000, 7.4}, {100'000, 8.8}});
    figures.add("requests, 99th percentile", requests.quantile(0.99), 0,
                {{10'000, 9}, {100'000, 12}});
    figures.add("nearest found, %", lookups.percent_right(), 1, {{10'000, 99.9}, {100'000, 99.7}});

    constexpr size_t kValues = 100;
    const auto for_each_key = [&](const auto& action) {
        const peer::Members present = net.reached_by(kFirst);
        for (size_t i = 0; i < kValues; ++i) {
            const std::string key = "key" + std::to_string(i);
            open.insert(stable_hash(key));
            swarm.act(net.any_of(present), [&](dht::Kademlia& core) { action(core, key); });
        }
        rounds_until(net, kRoundsMax, [&] { return open.empty(); });
    };
    has_values = true;
    for_each_key([](dht::Kademlia& core, const std::string& key) {
        core.put(key, std::to_string(stable_hash(key)), seconds(3600), {});
    });
    net.crash(net.draw(0.3));
    for_each_key([](dht::Kademlia& core, const std::string& key) { core.get(key); });
    figures.add("values found after 30% crash, %", 100 * ratio(found, kValues), 0);
    net.check("every value survives the crash", unless_zero(kValues - found, "lost values"),
              !lab.settings.faults.any());
}

void run_hashing(Lab& lab) {
    constexpr size_t kKeys = 100'000;
    Prng prng(lab.settings.seed);
    peer::Members members(lab.settings.members);
    Figures figures(lab, "Consistent hashing");
    for (const auto& [points, reference] :
         {std::pair(1u, 6.9), {16u, 2.0}, {128u, 1.36}, {256u, 1.2}}) {
        Sample shares;  // rings with few points differ more, so more of them are drawn
        for (uint32_t drawn = 0; drawn < 256; drawn += points) {
            std::ranges::generate(members, [&] { return NodeId(prng.next()); });
            shares.add(largest_share({members, points}));
        }
        figures.add("largest share over the mean, virtual nodes: " + std::to_string(points),
                    shares.quantile(0.5), 2, {{1000, reference}});
    }
    const quorum::Ring before(members, 128);
    members.emplace_back(prng.next());
    const quorum::Ring after(members, 128);
    size_t moved = 0, strayed = 0;
    for (size_t i = 0; i < kKeys; ++i) {
        const std::string key = "key" + std::to_string(i);
        const NodeId owner = after.walk(key, 1).front();
        if (owner != before.walk(key, 1).front()) ++(owner == members.back() ? moved : strayed);
    }
    figures.add("keys that move when a member joins, %", 100 * ratio(moved + strayed, kKeys), 2);
    lab.report.checks.push_back(
        {"hashing", "keys move only to the new member", unless_zero(strayed, "other moves")});
}

}  // namespace asterias::lab
