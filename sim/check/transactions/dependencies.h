// sim/check/transactions/dependencies.h: a graph of which transaction must come before which, and
// its cycles.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/check/history.h"

namespace asterias::sim {

// serializable.h explains them.
enum class Dependency : uint8_t { WriteWrite, WriteRead, ReadWrite, RealTime };

class Dependencies {
public:
    struct Edge {
        size_t from = 0, to = 0;  // places in the history
        Dependency kind = Dependency::RealTime;
        const std::string* key = nullptr;  // null for RealTime
    };

    // Begins with the edges of real time. An operation that is not Ok has none that leaves it.
    explicit Dependencies(const History& history);

    // Ignores an edge from an operation to itself. The key outlives this.
    void add(const Edge& edge);
    // The edges of a short cycle in their order, or none if the graph has no cycle.
    std::vector<Edge> find_cycle() const;

private:
    std::vector<size_t> nodes_of_some_cycle() const;
    std::vector<Edge> shortest_cycle_through(size_t start) const;

    // The nodes behind the operations are the moments of their answers, in a chain. So real time
    // takes three edges for each operation, and not one for each pair.
    const size_t operations_;
    std::vector<std::vector<Edge>> leaving_;
};

}  // namespace asterias::sim
