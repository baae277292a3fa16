// tool/dev/dev_dashboard.h: the dashboard that `asterias dev` serves on a port of its own, so that
// it outlives every node. It adds POST /v1/dev and the event `dev` (openapi.json).
// Threading: one shard, on the thread that started the nodes.
#pragma once

#include <array>
#include <map>
#include <set>

#include "edge/dashboard/sampler.h"
#include "edge/http/door.h"
#include "tool/dev/dev_checker.h"
#include "tool/dev/dev_modes.h"
#include "tool/dev/local_cluster.h"

namespace asterias::app {

// What the buttons of `asterias dev` do to its nodes and to their links. A node is named by its
// index in the LocalCluster. Threading: the thread that started the nodes.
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

class DevDashboard final : dashboard::Source {
public:
    // The references outlive it.
    DevDashboard(port::Shard& shard, LocalCluster& cluster, edge_http::Door& door);

    // Watches the nodes until stop() (true) or until all have died (false). Then it ends the
    // checker and the nodes, and closes the door.
    port::Task<bool> run();
    void stop();

private:
    uint64_t self() const override { return 0; }
    port::Task<Plan> plan(bool watched) override;
    port::Task<Result<std::string>> why() override;
    port::Task<edge_http::Response> obey(std::map<std::string, std::string> query);
    std::vector<port::Address> best_nodes() const;
    Checker::Figures figures() const { return checker_ ? checker_->figures() : Checker::Figures{}; }
    bool start_checker();
    void start_trial();
    std::vector<port::Address> redis_ports() const;
    void record_availability();
    std::string state_json() const;

    struct Availability {
        uint64_t acknowledged = 0;
        std::string marks;  // one for each tick: + if that number rose, else -
    };

    port::Shard& shard_;
    LocalCluster& cluster_;
    edge_http::Door& door_;
    Faults faults_;
    std::unique_ptr<Checker> checker_;
    std::unique_ptr<ModeTrial> trial_;
    std::vector<Availability> availability_;  // by node
    Instant warm_;                            // orders wait until then, and so keep their order
    bool stopping_ = false;
    port::Signal due_;
    dashboard::Sampler sampler_;  // last: it uses the others
};

}  // namespace asterias::app
