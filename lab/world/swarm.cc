#include "lab/world/swarm.h"

#include <cmath>

namespace asterias::lab {

// A random cycle makes it connected, and each random matching adds one to the degree.
RandomGraph::RandomGraph(Network& net, size_t degree) : neighbours_(net.members().size() + 1) {
    const auto link = [this](NodeId one, NodeId other) {
        if (peer::contains(neighbours_[one.value], other)) return;
        neighbours_[one.value].push_back(other);
        neighbours_[other.value].push_back(one);
    };
    peer::Members order = net.members();
    net.prng().shuffle(order);
    for (size_t i = 0; i < order.size(); ++i)
        link(order[i], order[(i + 1) % order.size()]);
    for (size_t reached = 2; reached < degree; ++reached) {
        net.prng().shuffle(order);
        for (size_t i = 1; i < order.size(); i += 2)
            link(order[i - 1], order[i]);
    }
}

size_t RandomGraph::component(const Network& net, NodeId origin) const {
    peer::Members found = {origin};
    std::vector<bool> seen(neighbours_.size());
    seen[origin.value] = true;
    for (size_t i = 0; i < found.size(); ++i)
        for (const NodeId member : (*this)[found[i]]) {
            if (!seen[member.value] && net.reaches(origin, member)) found.push_back(member);
            seen[member.value] = true;
        }
    return found.size();
}

peer::Sampler uniform_sampler(Network& net, NodeId self) {
    return [&net, self] {
        const uint64_t drawn = net.prng().between(1, net.members().size() - 1);
        return NodeId(drawn < self.value ? drawn : drawn + 1);
    };
}

double rounds_until(Network& net, size_t rounds_max, const std::function<bool()>& done) {
    for (size_t round = 0;; ++round) {
        if (done()) return static_cast<double>(round);
        if (round == rounds_max) return NAN;
        net.run_for(kRound);
    }
}

Figures::Figures(Lab& lab, const std::string& title)
    : settings_(lab.settings),
      table_(lab.report.table(title + "; " + std::to_string(settings_.members) +
                                  " members, faults: " + describe(settings_.faults),
                              {"figure", "measured"})) {}

void Figures::add(const std::string& name, double value, int decimals, References references) {
    table_.add({name, {value, decimals}});
    for (const auto& [members, reference] : references) {
        if (members != settings_.members || settings_.faults.any() || reference == 0) continue;
        table_.columns = {"figure", "measured", "reference", "off by %"};
        table_.rows.back().emplace_back(reference, decimals);
        table_.rows.back().emplace_back(100 * (value / reference - 1), 0);
    }
    for (auto& row : table_.rows)
        row.resize(table_.columns.size());
}

}  // namespace asterias::lab
