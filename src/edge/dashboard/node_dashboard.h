// edge/dashboard/node_dashboard.h: the dashboard of one node. It serves the page, answers the call
// `sample`, and is the source of the node's sampler. Threading: shard 0.
#pragma once

#include <deque>
#include <optional>

#include "edge/dashboard/report.h"
#include "edge/dashboard/sampler.h"
#include "edge/http/door.h"
#include "service/node/node.h"
#include "service/node/shard/node_shard.h"
#include "service/router/router.h"

namespace asterias::dashboard {

// How long a client of this node has to wait. While it is asked, it reads from the keyspace
// `default` 20 times a second. A read needs a leader with a majority.
// Threading: one shard. It outlives the commands of the router.
class GapProbe {
public:
    GapProbe(port::Shard& shard, router::Router& router) : shard_(shard), router_(router) {}

    // The longest wait that ended in the last second or still lasts. Reading goes on for a few
    // seconds after each call.
    Duration measure();
    void stop();

private:
    void read();
    void on_answer(bool served);

    port::Shard& shard_;
    router::Router& router_;
    Instant wanted_until_;
    std::optional<Instant> waiting_since_;
    std::deque<std::pair<Instant, Duration>> waits_;  // by their end
    port::TimerId timer_;
    bool running_ = false, stopped_ = false;
};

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
