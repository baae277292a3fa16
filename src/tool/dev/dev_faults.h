// tool/dev/dev_faults.h: what the buttons of `asterias dev` do to its nodes and to their links. A
// node is named by its index in the LocalCluster. Threading: the thread that started the nodes.
#pragma once

#include <array>
#include <map>
#include <set>

#include "tool/dev/local_cluster.h"

namespace asterias::app {

class Faults {
public:
    enum class Op : uint8_t { Kill, Stop, Freeze, Cut, Restart, Resume, Heal };
    struct Order {
        Op op = Op::Kill;
        size_t node = 0, other = 0;  // `other` is the far end of a link
        bool harms() const { return op != Op::Resume && op != Op::Heal; }
    };
    using Link = std::array<size_t, 2>;  // ascending

    explicit Faults(LocalCluster& cluster);

    // Reads `op`, `node` and `other`. Errors: InvalidArgument.
    Result<Order> parse(std::map<std::string, std::string> query) const;
    // Returns a sentence for the timeline. Errors: Conflict (not in this state), Io, Limit.
    Result<std::string> apply(const Order& order);
    // Resumes every node and heals every link.
    void lift();
    // Notices the nodes that have ended, and describes those that were not told to.
    std::vector<std::string> reap();

    uint64_t number(size_t node) const { return nodes_[node].number; }
    std::string_view process(size_t node) const;  // running, frozen, stopping or ended
    const std::set<Link>& cuts() const { return cuts_; }
    // Every node has ended, and none of them by an order.
    bool all_died() const;

private:
    enum class Wish : uint8_t { Run, Freeze, End, Restart };
    struct Node {
        uint64_t number;
        Wish wish;
    };
    Result<size_t> index_of(const std::string& name, const std::string& text) const;
    Result<std::string> change_link(const Order& order);
    Result<void> write_cuts(size_t node) const;

    LocalCluster& cluster_;
    std::vector<Node> nodes_;
    std::set<Link> cuts_;
};

}  // namespace asterias::app
