// edge/dashboard/node_dashboard.h: the dashboard of one node. It serves the page, answers the call
// `sample`, and is the source of the node's sampler. Threading: shard 0.
#pragma once

#include "edge/dashboard/gap_probe.h"
#include "edge/dashboard/health_metrics.h"
#include "edge/dashboard/sampler.h"
#include "edge/http/door.h"
#include "service/node/node.h"
#include "service/node/shard/node_shard.h"

namespace asterias::dashboard {

// What only the program knows of its process.
struct ProcessFacts {
    std::string version;
    uint64_t memory_bytes = 0, machine_memory_bytes = 0;
    std::set<std::string> doors{};  // that have an open port
};

class NodeDashboard final : Source {
public:
    // `node` has started. Close this before `door` and `node`, and destroy it after they closed.
    NodeDashboard(node::Node& node, Registry& registry, edge_http::Door& door,
                  const port::Address& http, std::function<ProcessFacts()> process);
    port::Task<> close();

private:
    uint64_t self() const override { return node_.identity().node.value; }
    port::Task<Plan> plan(bool watched) override;
    port::Task<Result<std::string>> why() override;
    port::Task<Bytes> report(bool watched);
    port::Task<Result<Bytes>> answer_sample(Bytes payload);
    Counts count();
    void count_machine(Counts& counts);
    std::optional<Primaries> primaries();
    port::Task<> measure_disk();

    node::Node& node_;
    node::NodeShard& home_;
    Registry& registry_;
    const std::string http_;
    const std::function<ProcessFacts()> process_;
    const Instant started_;
    port::Space disk_{};
    bool is_measuring_disk_ = false;
    // Dropped keyspaces stay, so that the sum never falls.
    std::map<std::string, const Histogram*> durations_;
    HealthMetrics health_;
    GapProbe probe_;
    Sampler sampler_;  // last: it uses the others
};

}  // namespace asterias::dashboard
