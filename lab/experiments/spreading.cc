// Experiments on broadcast, on search and on sharing a file.
#include <algorithm>
#include <cmath>

#include "core/spread/broadcast.h"
#include "core/spread/search.h"
#include "core/swarm/exchange.h"
#include "core/swarm/sample.h"
#include "lab/experiments/experiments.h"
#include "lab/world/swarm.h"

namespace asterias::lab {
namespace {

constexpr size_t kDegree = 5;

// Counts the members that have delivered the latest notice.
class Audience {
public:
    explicit Audience(Network& net) : net_(net) {}

    spread::Notice next_notice() {
        net_.note("notice " + std::to_string(++number_) + " is sent");
        informed_ = 0;
        return {spread::NoticeId(number_), "notice " + std::to_string(number_)};
    }
    void observe(auto& core) {
        for (const spread::Notice& notice : core.take_delivered()) {
            informed_ += notice.id.value == number_;
            net_.show(core.self(), "has " + notice.body);
        }
    }
    size_t informed() const { return informed_; }
    double percent() const { return 100 * ratio(informed_, net_.living().size()); }

private:
    Network& net_;
    uint64_t number_ = 0;
    size_t informed_ = 0;
};

struct Spread {
    Sample to_most, to_all, messages, reached;
};

void spread_rumor(Lab& lab, const std::string& name, bool pull, Spread& spread) {
    constexpr size_t kSpreadRoundsMax = 50;
    Network net(lab, name);
    Audience audience(net);
    Swarm<spread::Rumor> swarm(
        net,
        [&](NodeId member) {
            return spread::Rumor(member, {.pull = pull}, uniform_sampler(net, member));
        },
        [&](spread::Rumor& core) { audience.observe(core); });
    net.inflict(lab.settings.faults);
    const size_t reachable = net.reached_by(kFirst).size();
    swarm.act(kFirst, [&](auto& core) { core.broadcast(audience.next_notice()); });
    swarm.start(kRound, Ticks::Together);
    const double to_most = rounds_until(
        net, kSpreadRoundsMax, [&] { return ratio(audience.informed(), reachable) >= 0.99; });
    spread.to_most.add(to_most);
    spread.to_all.add(to_most + rounds_until(net, kSpreadRoundsMax,
                                             [&] { return audience.informed() == reachable; }));
    spread.messages.add(ratio(net.sent(), reachable));
    spread.reached.add(audience.percent());
    net.check("the notice reaches every connected member",
              unless_zero(reachable - audience.informed(), "members missed"),
              !lab.settings.faults.any());
}

// One notice after another over a random graph.
class Broadcasts {
public:
    struct Result {
        double copies, grafts, percent;
    };

    Broadcasts(Lab& lab, const char* name, bool prunes)
        : net_(lab, name),
          sound_(links_are_sound(lab.settings.faults)),
          graph_(net_, kDegree),
          audience_(net_),
          swarm_(
              net_, [&](NodeId member) { return spread::Tree(member, graph_[member], prunes); },
              [this](spread::Tree& core) { audience_.observe(core); }) {
        if (prunes) swarm_.start(kRound, Ticks::Together);
    }

    Network& net() { return net_; }

    Result send() {
        // A member that has lost all its neighbours would show nothing about the others.
        NodeId origin = kFirst;
        for (const NodeId other : net_.draw(ratio(4, net_.members().size())))
            if (graph_.component(net_, other) > graph_.component(net_, origin)) origin = other;
        const size_t reachable = graph_.component(net_, origin);
        const uint64_t copies = net_.sent(spread::Notice::kName),
                       grafts = net_.sent(spread::Graft::kName);
        swarm_.act(origin, [&](auto& core) { core.broadcast(audience_.next_notice()); });
        for (uint64_t sent = 0;
             std::exchange(sent, net_.sent()) != net_.sent() && net_.now() < kTimeMax;)
            net_.run_for(3 * kRound);
        net_.check("the notice reaches every connected member",
                   unless_zero(reachable - audience_.informed(), "members missed"), sound_);
        return {static_cast<double>(net_.sent(spread::Notice::kName) - copies),
                static_cast<double>(net_.sent(spread::Graft::kName) - grafts), audience_.percent()};
    }

private:
    static constexpr Duration kTimeMax = 1000 * kRound;
    Network net_;
    bool sound_;
    RandomGraph graph_;
    Audience audience_;
    Swarm<spread::Tree> swarm_;
};

// Searches over a random graph.
struct Searches {
    Searches(Lab& lab, const std::string& name)
        : net(lab, name),
          graph(net, kDegree),
          swarm(
              net,
              [this](NodeId member) {
                  return spread::Search(member, graph[member], net.prng().split());
              },
              [this](spread::Search& core) { observe(core); }) {
        net.inflict(lab.settings.faults);
    }

    void observe(spread::Search& core) {
        if (flood && core.was_flooded(kFirst, flood))
            net.show(core.self(), "asked with TTL " + std::to_string(flood));
        for (const spread::Hit& each : core.take_hits()) {
            hit = each;
            false_hits += !peer::contains(holders, each.holder);
        }
    }
    void place_item(double share) {
        holders = net.draw(share);
        for (const NodeId holder : holders) {
            swarm.act(holder,
                      [](auto& core) { core.offer([](auto& item) { return item == "item"; }); });
            net.show(holder, "holds the item");
        }
    }
    void finish() { net.run_for(100 * kRound); }
    void judge() {
        net.check("a hit names a member that holds the item",
                  unless_zero(false_hits, "false hits"));
    }

    Network net;
    RandomGraph graph;
    peer::Members holders;
    std::optional<spread::Hit> hit;
    uint64_t flood = 0, false_hits = 0;
    Swarm<spread::Search> swarm;
};

// The TTL doubles until the item is found.
void expand_ring(Lab& lab, Figures& figures) {
    Searches run(lab, "expanding ring");
    run.place_item(0.01);
    for (uint32_t hops = 1; hops <= 16 && !run.hit; hops *= 2) {
        run.swarm.act(kFirst, [hops](auto& core) { core.flood("item", hops); });
        run.finish();
    }
    figures.add("TTL 1, 2, 4 ... for an item on 1%: hops",
                run.hit ? static_cast<double>(run.hit->hops) : NAN, 0);
    figures.add("TTL 1, 2, 4 ... for an item on 1%: messages", static_cast<double>(run.net.sent()),
                0);
    run.judge();
}

constexpr uint32_t kFilePieces = 100;

// Uploads one piece in a tick, and takes until the next tick to store one.
class Sharer : public swarm::Exchange {
public:
    Sharer(NodeId self, const swarm::Manifest& manifest, const peer::Members& neighbours, Prng prng)
        : Exchange(self, manifest, swarm::weak_hash, self == kFirst, prng) {
        set_rates({.upload = swarm::kPieceBytes});
        for (const NodeId neighbour : neighbours)
            if (may_link(neighbour)) link(neighbour);
    }

    void tick() {
        Exchange::tick();
        for (const uint32_t index : std::exchange(arrived_, {}))
            on_stored(index);
    }
    void do_work() {
        const swarm::Work work = take_work();
        for (const auto& [to, index] : work.reads)
            is_exact_ &= on_read(to, {index, swarm::sample_piece(index)});
        for (const swarm::Piece& piece : work.writes) {
            is_exact_ &= piece.bytes == swarm::sample_piece(piece.index);
            arrived_.push_back(piece.index);
        }
    }
    bool has_file() const { return missing() == 0 && is_exact_; }

private:
    std::vector<uint32_t> arrived_;
    bool is_exact_ = true;
};

// Over TCP, a lost or overtaken packet delays all that follows it, and nothing arrives twice.
Network::Link tcp_link(Network& net, const Faults& faults) {
    return [&net, faults, last = std::map<std::pair<NodeId, NodeId>, Duration>()](
               NodeId from, NodeId to, std::string_view) mutable {
        Duration delay = kLatency;
        for (int resent = 0; resent < 10 && net.prng().chance(faults.loss); ++resent)
            delay += milliseconds(200);
        if (net.prng().chance(faults.reorder)) delay += milliseconds(net.prng().between(1, 100));
        Duration& arrival = last[{from, to}];
        arrival = std::max(arrival, net.now() + delay);
        return arrival - net.now();
    };
}

}  // namespace

// Experiments on broadcast and on search.

void run_gossip(Lab& lab) {
    constexpr int kRuns = 5;
    Spread push, both;
    for (int run = 1; run <= kRuns; ++run, ++lab.settings.seed) {
        spread_rumor(lab, "push, run " + std::to_string(run), false, push);
        spread_rumor(lab, "push-pull, run " + std::to_string(run), true, both);
    }
    Figures figures(lab, "Gossip with fan-out 3, means of 5 runs");
    figures.add("push: rounds to 99%", push.to_most.mean(), 1, {{10'000, 9}, {100'000, 11}});
    figures.add("push: rounds to all", push.to_all.mean(), 1, {{10'000, 11}, {100'000, 13}});
    figures.add("push: messages a member until then", push.messages.mean(), 1,
                {{10'000, 12.5}, {100'000, 13.5}});
    figures.add("push: living members reached, %", push.reached.mean(), 1);
    figures.add("push-pull: rounds to 99%", both.to_most.mean(), 1, {{10'000, 7}, {100'000, 9}});
    figures.add("push-pull: rounds to all", both.to_all.mean(), 1, {{10'000, 8}, {100'000, 10}});
    figures.add("push-pull: messages a member until then", both.messages.mean(), 1,
                {{10'000, 12.5}, {100'000, 15}});
    figures.add("push-pull: living members reached, %", both.reached.mean(), 1);
}

void run_tree(Lab& lab) {
    const Faults& faults = lab.settings.faults;
    Figures figures(lab, "Broadcast over a random graph of degree 5");
    Broadcasts flooding(lab, "flooding", false);
    flooding.net().inflict(faults);
    const auto flooded = flooding.send();
    figures.add("flooding: copies", flooded.copies, 0);
    figures.add("flooding: living members reached, %", flooded.percent, 1);
    const auto crash_more = [&](double share, const std::string& total,
                                Figures::References references) {
        if (faults.any()) return;
        flooding.net().inflict({.crash = share});
        figures.add("flooding after " + total + " crash: reached, %", flooding.send().percent, 1,
                    references);
    };
    crash_more(0.3, "30%", {{10'000, 99.8}, {100'000, 99.7}});
    crash_more(0.2, "50%", {{10'000, 95}, {100'000, 95}});
    crash_more(0.2, "70%", {});

    Broadcasts tree(lab, "tree", true);
    figures.add("tree: copies of the first notice", tree.send().copies, 0);
    figures.add("tree: copies of the second", tree.send().copies, 0,
                {{10'000, 9'999}, {100'000, 99'999}});
    tree.net().inflict(faults.any() ? faults : Faults{.crash = 0.3});
    const std::string after = faults.any() ? "tree with the faults: " : "tree after 30% crash: ";
    const auto repaired = tree.send();
    figures.add(after + "grafts", repaired.grafts, 0);
    figures.add(after + "reached, %", repaired.percent, 1);
    figures.add(after + "grafts for the next notice", tree.send().grafts, 0);
}

void run_flood(Lab& lab) {
    struct Reference {
        double small = 0, large = 0;  // at 10,000 and 100,000 members
    };
    std::map<uint32_t, Reference> coverage = {
        {6, {49}}, {7, {94}}, {8, {100, 66}}, {9, {0, 98.7}}, {10, {0, 100}}};
    std::map<uint32_t, Reference> cost = {{6, {0.6}}, {7, {2.0}}, {8, {3.7}}, {10, {0, 4}}};
    Figures figures(lab, "Search by flooding over a random graph of degree 5");
    expand_ring(lab, figures);
    Searches run(lab, "an item that no member holds");
    const peer::Members living = run.net.living();
    size_t asked = 0;
    for (uint32_t hops = 1; hops <= 12 && asked < living.size(); ++hops) {
        const uint64_t sent = run.net.sent();
        run.swarm.act(kFirst, [&](auto& core) { run.flood = core.flood("item", hops); });
        run.finish();
        asked = std::ranges::count_if(
            living, [&](NodeId each) { return run.swarm[each].was_flooded(kFirst, run.flood); });
        if (ratio(asked, living.size()) < 0.05 && hops < 12) continue;
        const std::string name = "TTL " + std::to_string(hops);
        figures.add(name + ": coverage, %", 100 * ratio(asked, living.size()), 1,
                    {{10'000, coverage[hops].small}, {100'000, coverage[hops].large}});
        figures.add(name + ": messages a member", ratio(run.net.sent() - sent, living.size()), 2,
                    {{10'000, cost[hops].small}, {100'000, cost[hops].large}});
    }
    run.judge();
}

void run_walk(Lab& lab) {
    constexpr size_t kSearches = 500;
    Figures figures(lab, "Search by 16 walkers with TTL 64");
    const auto measure = [&](const std::string& name, double share, Figures::References success,
                             Figures::References cost) {
        Searches run(lab, name);
        run.place_item(share);
        const peer::Members living = run.net.living();
        uint64_t found = 0, steps = 0;
        bool searching = false;
        run.net.set_link([&](NodeId, NodeId, std::string_view kind) {
            searching &= kind != spread::Hit::kName;
            steps += searching && kind == spread::Walk::kName;
            return kLatency;
        });
        for (size_t i = 0; i < kSearches; ++i) {
            searching = true;
            run.hit.reset();
            run.swarm.act(run.net.any_of(living), [](auto& core) { core.walk("item", {}); });
            run.finish();
            found += run.hit.has_value();
        }
        figures.add(name + ": found, %", 100 * ratio(found, kSearches), 0, success);
        // The reference is taken to count only the messages that move a walker.
        figures.add(name + ": walk messages until the first hit", ratio(steps, kSearches), 0, cost);
        figures.add(name + ": all messages, with checks", ratio(run.net.sent(), kSearches), 0);
        run.judge();
    };
    measure("item on 1%", 0.01, {{10'000, 100}, {100'000, 100}}, {{10'000, 144}, {100'000, 159}});
    measure("item on 0.1%", 0.001, {{10'000, 43}, {100'000, 56}}, {{10'000, 794}, {100'000, 708}});
}

// The experiment on sharing a file.

void run_pieces(Lab& lab) {
    const Faults& faults = lab.settings.faults;
    Network net(lab, "pieces");
    const swarm::Manifest manifest = swarm::sample_manifest(kFilePieces);
    const RandomGraph graph(net, 20);
    if (!links_are_sound(faults)) net.set_link(tcp_link(net, faults));
    std::set<NodeId> complete;
    Sample slots;
    Swarm<Sharer> sharers(
        net,
        [&](NodeId member) { return Sharer(member, manifest, graph[member], net.prng().split()); },
        [&](Sharer& core) {
            core.do_work();
            constexpr std::string_view kStates[] = {"under 25%", "25%", "50%", "75%", "complete"};
            net.show(core.self(), kStates[4 * (kFilePieces - core.missing()) / kFilePieces]);
            if (core.has_file() && complete.insert(core.self()).second && core.self() != kFirst)
                slots.add(static_cast<double>(net.now() / kRound));
        });
    net.inflict({.crash = faults.crash, .cut = faults.cut});
    sharers.start(kRound, Ticks::Together);
    const size_t reachable = graph.component(net, kFirst);
    rounds_until(net, 1000, [&] { return complete.size() == reachable; });

    Figures figures(lab, "100 pieces, one upload a member and slot");
    figures.add("slots, median member", slots.quantile(0.5), 0, {{500, 117}});
    figures.add("slots, last member", slots.quantile(1), 0, {{500, 122}});
    figures.add("pieces sent for each complete file",
                ratio(net.sent(swarm::Piece::kName), slots.size()), 1);
    figures.add("copies that the origin sent",
                ratio(sharers[kFirst].totals().sent, manifest.file_bytes()), 2);
    net.check("every connected member gets the exact file",
              unless_zero(reachable - complete.size(), "members without it"));
}

}  // namespace asterias::lab
