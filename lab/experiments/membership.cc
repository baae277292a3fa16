// Experiments on what members learn about each other: failures, neighbours and totals.
#include <algorithm>
#include <cmath>

#include "core/gossip/totals.h"
#include "core/swim/swim.h"
#include "lab/experiments/experiments.h"
#include "lab/protocols/gossip/views.h"
#include "lab/protocols/lookup/router.h"
#include "lab/world/swarm.h"

namespace asterias::lab {
namespace {

// A period of SWIM is one round.
class Detectors {
public:
    Detectors(Network& net, bool lifeguard)
        : net_(net),
          founders_(std::make_shared<peer::Members>(net.members())),
          swarm_(
              net,
              [&](NodeId member) {
                  return swim::Core(member, founders_, lifeguard, net.prng().split());
              },
              [this](swim::Core& core) { observe(core); }) {
        swarm_.start(kRound / swim::kPeriodTicks, Ticks::Together);
    }

    // For each crashed member, the periods from the start until it was first suspected.
    const Sample& detections() const { return detections_; }
    // How often a living member was suspected, or declared dead.
    size_t false_alarms(swim::State state) { return alarms_[state].size(); }
    // The number of living members that do not believe `member` to be in this state.
    size_t doubters(NodeId member, swim::State state) const {
        return std::ranges::count_if(net_.living(), [&](NodeId other) {
            return swarm_[other].roster().of(member).state != state;
        });
    }

private:
    void observe(swim::Core& core) {
        for (const swim::Update& update : core.take_changes()) {
            constexpr std::string_view kStates[] = {"alive", "suspected", "declared dead"};
            if (net_.up(update.member)) {
                if (alarms_[update.state].emplace(update.member, update.incarnation).second)
                    net_.show(update.member, kStates[static_cast<size_t>(update.state)]);
                continue;
            }
            net_.show(core.self(),
                      update.state == swim::State::Dead ? "knows of a crash" : "suspects a crash");
            if (detected_.insert(update.member).second)
                detections_.add(static_cast<double>(net_.now() / kRound));
        }
    }

    Network& net_;
    std::shared_ptr<const peer::Members> founders_;
    std::set<NodeId> detected_;
    std::map<swim::State, std::set<std::pair<NodeId, Incarnation>>> alarms_;
    Sample detections_;
    Swarm<swim::Core> swarm_;
};

void detect_crashes(Lab& lab, Figures& figures) {
    Faults faults = lab.settings.faults;
    if (faults.crash == 0) faults.crash = 0.02;
    Network net(lab, "detection, faults: " + describe(faults));
    Detectors detectors(net, true);
    net.inflict(faults);
    const size_t crashed = net.members().size() - net.living().size();
    rounds_until(net, 30, [&] { return detectors.detections().size() == crashed; });
    figures.add("crashed members", static_cast<double>(crashed), 0);
    figures.add("periods to the first suspicion, mean", detectors.detections().mean(), 2,
                {{10'000, 1.58}});
    figures.add("suspicions of living members meanwhile",
                static_cast<double>(detectors.false_alarms(swim::State::Suspect)), 0);
    net.check("every crash is noticed within 30 periods",
              unless_zero(crashed - detectors.detections().size(), "unnoticed crashes"),
              !lab.settings.faults.any());
}

void spread_one_crash(Lab& lab, Figures& figures) {
    Network net(lab, "one crash");
    Detectors detectors(net, true);
    net.crash({kFirst});
    const auto doubters = [&] { return detectors.doubters(kFirst, swim::State::Dead); };
    const double periods = rounds_until(net, 200, [&] { return doubters() == 0; });
    figures.add("one crash alone: periods until all declare it", periods, 0);
    figures.add("one crash alone: messages a member and period",
                ratio(net.sent(), net.living().size()) / periods, 2);
    net.check("all members learn of a crash", unless_zero(doubters(), "members that do not"));
}

// A slow member misses the answers to its own probes, and so accuses healthy members.
void suffer_slow_members(Lab& lab, Figures& figures, bool lifeguard) {
    const std::string name =
        std::string("4 of 40 are slow, ") + (lifeguard ? "Lifeguard" : "plain SWIM");
    Network net(lab, name, 40);
    Detectors detectors(net, lifeguard);
    const peer::Members slow = net.draw(0.1);
    net.set_link([&](NodeId, NodeId to, std::string_view) {
        return peer::contains(slow, to) ? 10 * kRound : kLatency;
    });
    net.run_for(100 * kRound);
    net.set_link({});
    net.note("the slow members recover");
    net.run_for(200 * kRound);
    figures.add(name + ": false deaths",
                static_cast<double>(detectors.false_alarms(swim::State::Dead)), 0);
    size_t wrong = 0;
    for (const NodeId member : net.members())
        wrong += detectors.doubters(member, swim::State::Alive);
    net.check("a living member refutes every accusation", unless_zero(wrong, "wrong beliefs"));
}

struct ViewFigures {
    Sample in_degrees, clustering, dead_links;
    size_t malformed = 0;
};

ViewFigures measure_views(const Network& net, const Swarm<gossip::Cyclon>& swarm) {
    ViewFigures figures;
    std::vector<uint32_t> in_degree(net.members().size() + 1);
    for (const NodeId member : net.living()) {
        const peer::Members view = swarm[member].view();
        size_t links_among = 0;
        for (const NodeId neighbour : view) {
            ++in_degree[neighbour.value];
            figures.malformed += neighbour == member || std::ranges::count(view, neighbour) > 1;
            figures.dead_links.add(net.reaches(member, neighbour) ? 0 : 100);
            for (const NodeId second : swarm[neighbour].view())
                links_among += peer::contains(view, second);
        }
        if (view.size() > 1)
            figures.clustering.add(ratio(links_among, view.size() * (view.size() - 1)));
    }
    for (const NodeId member : net.living())
        figures.in_degrees.add(in_degree[member.value]);
    return figures;
}

// The number of links that are missing after each round, until none is.
std::vector<double> grow_torus(Lab& lab, const char* name, uint32_t dimensions) {
    const lookup::Torus torus(dimensions, lab.settings.members);
    Network net(lab, name, torus.cells());
    const RandomGraph graph(net, gossip::kViewSize);
    Swarm<gossip::Shape> swarm(net, [&](NodeId member) {
        return gossip::Shape(
            member, graph[member], [&torus](NodeId a, NodeId b) { return torus.distance(a, b); },
            uniform_sampler(net, member), net.prng().split());
    });
    net.inflict(lab.settings.faults);
    swarm.start(kRound, Ticks::Staggered);
    std::vector<double> history;
    size_t missing = 0;
    rounds_until(net, lab.settings.faults.any() ? 100 : 1000, [&] {
        missing = 0;
        for (const NodeId member : net.living()) {
            const size_t before = missing;
            for (const NodeId wanted : torus.neighbours(member))
                missing +=
                    net.reaches(member, wanted) && !peer::contains(swarm[member].view(), wanted);
            net.show(member, missing == before ? "in place" : "searching");
        }
        history.push_back(static_cast<double>(missing));
        return missing == 0;
    });
    net.check("the shape becomes complete", unless_zero(missing, "missing links"),
              !lab.settings.faults.any());
    return history;
}

// `small` and `large` are the reference rounds at 10,000 and 100,000 members.
void aggregate(Lab& lab, Figures& figures, gossip::Aggregate::Mode mode,
               std::array<double, 3> small, std::array<double, 3> large) {
    const bool push_pull = mode == gossip::Aggregate::Mode::PushPull;
    const std::string name = push_pull ? "push-pull" : "push-sum";
    Network net(lab, name);
    // The worst case: nearly all of the total lies on one member.
    const auto value_of = [](NodeId member) { return member == kFirst ? 1e6 : 1.0; };
    Swarm<gossip::Aggregate> swarm(net, [&](NodeId member) {
        return gossip::Aggregate(member, mode, value_of(member), uniform_sampler(net, member));
    });
    net.inflict(lab.settings.faults);
    const peer::Members present = net.reached_by(kFirst);
    double sum = 0;
    for (const NodeId member : present)
        sum += value_of(member);
    const auto members_off_by = [&](double error) -> size_t {
        return std::ranges::count_if(present, [&](NodeId member) {
            const double off =
                std::abs(swarm[member].average() * static_cast<double>(present.size()) / sum - 1);
            net.show(member, off < 0.001 ? "within 0.1%" : off < 0.1 ? "within 10%" : "far off");
            return !(off < error);
        });
    };
    swarm.act(kFirst, [](auto& core) { core.begin_epoch(); });
    swarm.start(kRound, push_pull ? Ticks::Staggered : Ticks::Together);
    constexpr std::pair<const char*, double> kErrors[] = {
        {"10%", 0.1}, {"0.1%", 1e-3}, {"1e-6", 1e-6}};
    double rounds = 0;
    for (size_t i = 0; i < small.size(); ++i) {
        if (!std::isnan(rounds))
            rounds +=
                rounds_until(net, 100, [&] { return members_off_by(kErrors[i].second) == 0; });
        figures.add(name + ": rounds until all are within " + kErrors[i].first, rounds, 0,
                    {{10'000, small[i]}, {100'000, large[i]}});
    }
    figures.add(name + ": count, as one member sees it",
                swarm[present.back()].count().value_or(NAN), 0);
    figures.add(name + ": sum, in % of the true one",
                100 * swarm[present.back()].sum().value_or(NAN) / sum, 2);
    net.check("every member learns the average",
              unless_zero(members_off_by(1e-6), "members that are off"),
              !lab.settings.faults.any());
}

}  // namespace

void run_swim(Lab& lab) {
    Figures figures(lab, "SWIM with Lifeguard");
    detect_crashes(lab, figures);
    if (lab.settings.faults.any()) return;
    spread_one_crash(lab, figures);
    suffer_slow_members(lab, figures, false);
    suffer_slow_members(lab, figures, true);
}

void run_sampling(Lab& lab) {
    constexpr Duration kShufflePeriod = seconds(10);
    Network net(lab, "Cyclon");
    Swarm<gossip::Cyclon> swarm(net, [&](NodeId member) {
        peer::Members next;
        for (size_t i = 0; i < gossip::kViewSize; ++i)
            next.push_back(net.members()[(member.value + i) % net.members().size()]);
        return gossip::Cyclon(member, next, net.prng().split());
    });
    net.inflict(lab.settings.faults);
    swarm.start(kShufflePeriod, Ticks::Staggered);
    Figures figures(lab, "Cyclon with views of 20, starting from a ring");
    size_t malformed = 0;
    for (const auto& [round, deviation, clustering] :
         {std::tuple(0, 0.0, 0.0), {20, 3.1, 0.004}, {40, 1.5, 0.0016}}) {
        net.run_for(round * kShufflePeriod - net.now());
        const ViewFigures views = measure_views(net, swarm);
        const std::string name = "round " + std::to_string(round);
        figures.add(name + ": deviation of the in-degree", views.in_degrees.deviation(), 2,
                    {{10'000, deviation}});
        figures.add(name + ": clustering", views.clustering.mean(), 4, {{10'000, clustering}});
        if (lab.settings.faults.any())
            figures.add(name + ": dead links, %", views.dead_links.mean(), 1);
        malformed += views.malformed;
    }
    net.check("a view names other members, each once", unless_zero(malformed, "wrong links"));
}

void run_shape(Lab& lab) {
    Figures figures(lab, "T-Man with views of 20, starting from a random graph");
    const auto measure = [&](const std::string& name, uint32_t dimensions,
                             std::array<double, 3> references) {
        const std::vector<double> missing = grow_torus(lab, name.c_str(), dimensions);
        const auto after = [&](size_t round) {
            return missing[std::min(round, missing.size() - 1)];
        };
        figures.add(name + ": missing links at the start", after(0), 0);
        figures.add(name + ": missing links after round 8", after(8), 0, {{10'000, references[0]}});
        figures.add(name + ": missing links after round 16", after(16), 0,
                    {{10'000, references[1]}});
        figures.add(name + ": rounds until none is missing",
                    missing.back() == 0 ? static_cast<double>(missing.size() - 1) : NAN, 0,
                    {{10'000, references[2]}});
    };
    measure("ring", 1, {502, 101, 39});
    measure("grid", 2, {});
}

void run_aggregate(Lab& lab) {
    Figures figures(lab, "An average by gossip");
    aggregate(lab, figures, gossip::Aggregate::Mode::PushPull, {14, 21, 32}, {17, 24, 35});
    aggregate(lab, figures, gossip::Aggregate::Mode::PushSum, {30, 43, 63}, {37, 51, 69});
}

void run_super_peers(Lab& lab) {
    const size_t seats = std::min<size_t>(5, lab.settings.members / 3);
    Network net(lab, "super peers");
    // n1 is the least fit, so that it survives.
    const auto fitness = [&](NodeId member) {
        return member == kFirst ? 0 : Prng(lab.settings.seed ^ peer::position_of(member)).next();
    };
    Swarm<gossip::SuperPeers> swarm(net, [&](NodeId member) {
        return gossip::SuperPeers(member, {fitness(member), seats}, uniform_sampler(net, member));
    });
    net.inflict(lab.settings.faults);
    swarm.start(kRound, Ticks::Staggered);
    Figures figures(lab, "Election of super peers, seats: " + std::to_string(seats));
    const auto elect = [&](const char* name) {
        const peer::Members present = net.reached_by(kFirst);
        peer::Members fittest = present;
        std::ranges::sort(fittest, std::greater(), fitness);
        fittest.resize(std::min(seats, fittest.size()));
        const auto dissenters = [&]() -> size_t {
            return std::ranges::count_if(present, [&](NodeId member) {
                const peer::Members elected = swarm[member].elected();
                net.show(member, elected != fittest                ? "disagrees"
                                 : peer::contains(elected, member) ? "super peer"
                                                                   : "agrees");
                return elected != fittest;
            });
        };
        figures.add(name, rounds_until(net, 100, [&] { return dissenters() == 0; }), 0);
        net.check("all members agree on the fittest",
                  unless_zero(dissenters(), "members that disagree"), !lab.settings.faults.any());
        return fittest;
    };
    net.crash(elect("rounds until all agree"));
    elect("rounds until all agree again, after those crash");
}

}  // namespace asterias::lab
