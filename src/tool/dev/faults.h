// tool/dev/faults.h: what `asterias dev` does to its nodes and to their links.
//
// 1. A node is named by its index in the LocalCluster.
// 2. Signals kill and freeze a node. The other faults are lines in the node's file, which
//    app/faults/fault_file.h describes. They outlast a restart of the node.
// 3. An order is checked for all of its nodes before it changes any of them.
//
// Threading: the thread that started the nodes.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tool/dev/local_cluster.h"
#include "wire/json/writer.h"

namespace asterias::app {

class Faults {
public:
    enum class Op : uint8_t {
        Kill,
        Stop,
        Restart,
        Freeze,
        Resume,
        Cut,
        Delay,
        Throttle,
        Clock,
        SlowDisk,
        FillDisk,
        Heal,
    };
    using Link = std::array<size_t, 2>;  // ascending
    struct Order {
        Op op = Op::Kill;
        std::set<size_t> nodes{};
        std::set<size_t> others{};  // the far ends of the links, or empty if none were named
        int64_t value = 0;          // milliseconds, or bytes in a second
        bool harms() const { return op != Op::Resume && op != Op::Heal; }
    };

    explicit Faults(LocalCluster& cluster);

    // Reads `op`, `node`, `other` and `value`. Errors: InvalidArgument.
    Result<Order> parse(std::map<std::string, std::string> query) const;
    // Returns a sentence for the timeline. Errors: Conflict (not in this state), Io, Limit.
    Result<std::string> apply(const Order& order);
    // Returns a node that has not ended yet as it was told, or that runs and has not confirmed its
    // file.
    std::optional<size_t> lagging_node() const;
    // Ends the faults and the distances, so that the nodes can stop in order.
    void lift();
    // Notices the nodes that have ended, and describes those that were not told to.
    std::vector<std::string> reap();

    uint64_t number(size_t node) const { return nodes_[node].number; }
    std::string_view process(size_t node) const;  // running, frozen, stopping or ended
    std::vector<Link> cuts() const;
    // Each fault in force has `fault` and `node`, and may have `other` and `value`.
    json::Array to_json() const;
    // Every node has ended, and none of them by an order.
    bool all_died() const;

private:
    enum class Wish : uint8_t { Run, Freeze, End, Restart };
    struct Node {
        uint64_t number;
        Wish wish = Wish::Run;
        int64_t clock_ms = 0, sync_ms = 0;
        bool is_disk_full = false;
        std::string lines{};  // the faults in its file
    };
    struct LinkFaults {
        bool is_cut = false;
        int64_t delay_ms = 0, bytes_per_second = 0;
    };

    Result<std::set<size_t>> nodes_named(const std::string& name, const std::string& text) const;
    std::string name_of(const std::set<size_t>& nodes) const;
    std::set<Link> links_of(const Order& order) const;
    std::string name_of_links(const Order& order) const;
    Result<std::string> change(const Order& order);
    std::string change_links(const Order& order);
    Result<std::string> change_processes(const Order& order);
    Result<> change_process(Op op, size_t node);
    Result<std::string> heal(const Order& order);
    std::string lines_of(size_t node) const;
    Result<> write_files();

    LocalCluster& cluster_;
    std::vector<Node> nodes_;
    std::map<Link, LinkFaults> links_;
    uint64_t files_written_ = 0;
};

}  // namespace asterias::app
