// tool/dev/dev_dashboard.h: the dashboard that `asterias dev` serves on a port of its own, so that
// it outlives every node. It adds /v1/dev and the event `dev` (openapi.json).
// Threading: one shard, on the thread that started the nodes.
#pragma once

#include <map>

#include "edge/dashboard/sampler.h"
#include "edge/http/door.h"
#include "tool/dev/dev_checker.h"
#include "tool/dev/dev_modes.h"
#include "tool/dev/faults.h"
#include "tool/dev/local_cluster.h"

namespace asterias::app {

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
    port::Task<edge_http::Response> show() const;
    port::Task<edge_http::Response> obey(std::map<std::string, std::string> query);
    port::Task<Result<std::string>> inject(Faults::Order order, bool is_checked);
    port::Task<Result<>> wait_until_in_force(Faults::Order order);
    void reap();
    std::vector<port::Address> best_nodes() const;
    Checker::Figures figures() const { return checker_ ? checker_->figures() : Checker::Figures{}; }
    bool start_checker();
    void start_trial();
    std::vector<port::Address> redis_ports() const;
    void record_availability();
    json::Object state_json() const;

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
