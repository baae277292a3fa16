#include "sim/check/transactions/dependencies.h"

#include <algorithm>
#include <deque>

namespace asterias::sim {

namespace {
constexpr size_t kCycleStartsMax = 32;
}  // namespace

Dependencies::Dependencies(const History& history) : operations_(history.size()) {
    std::vector<size_t> answered;
    for (size_t i = 0; i < history.size(); ++i)
        if (history[i].outcome == Outcome::Ok) answered.push_back(i);
    const auto completed = [&history](size_t i) { return history[i].completed; };
    std::ranges::sort(answered, {}, completed);
    leaving_.resize(operations_ + answered.size());
    for (size_t rank = 0; rank < answered.size(); ++rank) {
        add({answered[rank], operations_ + rank});
        if (rank > 0) add({operations_ + rank - 1, operations_ + rank});
    }
    for (size_t i = 0; i < history.size(); ++i) {
        const auto later = std::ranges::lower_bound(answered, history[i].invoked, {}, completed);
        if (const auto earlier = static_cast<size_t>(later - answered.begin()))
            add({operations_ + earlier - 1, i});
    }
}

void Dependencies::add(const Edge& edge) {
    if (edge.from != edge.to) leaving_[edge.from].push_back(edge);
}

// Removes the nodes that nothing leads to, as long as there are any. Each node that is left has a
// predecessor that is left, so a walk backwards must meet itself.
std::vector<size_t> Dependencies::nodes_of_some_cycle() const {
    std::vector<size_t> entering(leaving_.size()), free;
    for (const auto& edges : leaving_)
        for (const Edge& edge : edges)
            ++entering[edge.to];
    for (size_t node = 0; node < leaving_.size(); ++node)
        if (entering[node] == 0) free.push_back(node);
    for (size_t i = 0; i < free.size(); ++i)
        for (const Edge& edge : leaving_[free[i]])
            if (--entering[edge.to] == 0) free.push_back(edge.to);
    if (free.size() == leaving_.size()) return {};
    std::vector<size_t> predecessor(leaving_.size()), walk;
    size_t node = 0;
    for (size_t from = 0; from < leaving_.size(); ++from)
        if (entering[from] > 0)
            for (const Edge& edge : leaving_[from])
                predecessor[node = edge.to] = from;
    for (std::vector<bool> seen(leaving_.size()); !seen[node]; node = predecessor[node]) {
        seen[node] = true;
        walk.push_back(node);
    }
    walk.erase(walk.begin(), std::ranges::find(walk, node));
    return walk;
}

// Only operations count for the length. Requires that `start` is an operation on a cycle.
std::vector<Dependencies::Edge> Dependencies::shortest_cycle_through(size_t start) const {
    std::vector<const Edge*> came_by(leaving_.size());
    for (std::deque<size_t> next{start}; !came_by[start];) {
        const size_t node = next.front();
        next.pop_front();
        for (const Edge& edge : leaving_[node]) {
            if (came_by[edge.to]) continue;
            came_by[edge.to] = &edge;
            edge.to < operations_ ? next.push_back(edge.to) : next.push_front(edge.to);
        }
    }
    std::vector<Edge> cycle;
    size_t node = start;
    do {
        Edge edge = *came_by[node];
        while (edge.from >= operations_)
            edge.from = came_by[edge.from]->from;
        cycle.push_back(edge);
        node = edge.from;
    } while (node != start);
    std::ranges::reverse(cycle);
    return cycle;
}

std::vector<Dependencies::Edge> Dependencies::find_cycle() const {
    std::vector<size_t> starts = nodes_of_some_cycle();
    std::erase_if(starts, [this](size_t node) { return node >= operations_; });
    starts.resize(std::min(starts.size(), kCycleStartsMax));
    std::ranges::sort(starts);
    std::vector<Edge> best;
    for (const size_t start : starts)
        if (auto cycle = shortest_cycle_through(start); best.empty() || cycle.size() < best.size())
            best = std::move(cycle);
    return best;
}

}  // namespace asterias::sim
