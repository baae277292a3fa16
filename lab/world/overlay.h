// lab/world/overlay.h: what the experiments on overlays share: random graphs to start from, and a
// table of figures beside those of a reference simulation.
#pragma once

#include "lab/world/checkers.h"
#include "lab/world/swarm.h"

namespace asterias::lab {

inline constexpr Duration kRound = seconds(1);

// The neighbours of each member. The graph is connected, its links go both ways, and nearly all
// members have `degree` of them.
class RandomGraph {
public:
    RandomGraph(Network& net, size_t degree);
    const peer::Members& operator[](NodeId member) const { return neighbours_[member.value]; }
    // The number of members that can be reached from `origin` in the network as it is now.
    size_t component(const Network& net, NodeId origin) const;

private:
    std::vector<peer::Members> neighbours_;
};

// Draws from all other members, living or not, as a perfect peer sampling service would.
peer::Sampler uniform_sampler(Network& net, NodeId self);

// Runs rounds until `done`, and returns their number, or not a number after `rounds_max`.
double rounds_until(Network& net, size_t rounds_max, const std::function<bool()>& done);

// Protocols that do not send again promise their results only if messages arrive in time.
inline bool links_are_sound(const Faults& faults) {
    return faults.loss == 0 && faults.reorder == 0;
}

class Figures {
public:
    // What an independent simulation has found without faults, by the number of members.
    using References = std::initializer_list<std::pair<size_t, double>>;

    Figures(Lab& lab, const std::string& title);
    // The columns for references appear if one of them applies to this run.
    void add(const std::string& name, double value, int decimals, References references = {});

private:
    const Settings& settings_;
    Table& table_;
};

}  // namespace asterias::lab
