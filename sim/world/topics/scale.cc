#include "sim/world/topics/scale.h"

#include <algorithm>
#include <numeric>

#include "base/check.h"
#include "sim/world/flows/asker.h"
#include "sim/world/node_operator.h"
#include "sim/world/raft_process.h"

namespace asterias::sim {
namespace {

// Each measured number of groups divides the partitions, and each partition gets as many records.
constexpr uint64_t kScalePartitions = 72, kScaleRecords = 20 * kScalePartitions;
constexpr Duration kScaleTimeout = seconds(90), kLeadersSpread = seconds(15);

struct ScaleLoad {
    bool has_topic = false;
    uint64_t wanted = 0, sent = 0, stored = 0;  // records
    std::vector<std::string> breaches;
};

class ScaleProducer final : private Asker {
public:
    // `load` outlives this object.
    ScaleProducer(port::Shard& shard, port::Address door, ScaleLoad& load, Prng prng)
        : Asker(shard, {std::move(door)}, load.breaches, prng), load_(load) {}

private:
    void think() override {
        if (!load_.has_topic) {
            questions_.push_back(
                {{"TOPIC.CREATE", "scale", "PARTITIONS", std::to_string(kScalePartitions)},
                 [this](const resp::Value&) { load_.has_topic = true; }});
        } else if (load_.sent < load_.wanted) {
            questions_.push_back({{"TOPIC.APPEND", "scale", std::string(kScaleRecordBytes, 'x'),
                                   "PARTITION", std::to_string(load_.sent++ % kScalePartitions)},
                                  [this](const resp::Value&) { ++load_.stored; }});
        }
    }

    ScaleLoad& load_;
};

void add_scale_producer(Cluster& cluster, uint32_t machine, ScaleLoad& load) {
    cluster.add_client<ScaleProducer>("p" + std::to_string(machine),
                                      cluster.machines()[machine]->door, load);
}

bool runs_until(Cluster& cluster, const std::function<bool()>& is_done) {
    for (const Duration end = cluster.now() + kScaleTimeout; !is_done() && cluster.now() < end;)
        cluster.world().run_for(milliseconds(50));
    return is_done();
}

}  // namespace

double busiest_bytes_per_record(uint32_t nodes) {
    Profile profile{.seed = 1};
    profile.world.nodes = {nodes, nodes};
    ScaleLoad load;
    std::map<NodeIndex, size_t> bytes;
    Cluster cluster(profile, RaftProcess::make, {});
    cluster.set_sizes({.segment_bytes = 1 << 20,
                       .slice_bytes = 1 << 18,
                       .flush_bytes = 1 << 22,
                       .nodes_change = true,
                       .balance_after = seconds(1)});
    cluster.world().set_tap([&bytes](const Tapped& sent) {
        bytes[sent.from] += sent.bytes.size();
        bytes[sent.to] += sent.bytes.size();
    });
    std::vector<uint32_t> all(nodes);
    std::iota(all.begin(), all.end(), 0u);
    cluster.boot_all();
    for (const uint32_t machine : all)
        cluster.switch_on(machine);
    const bool has_joined = runs_until(cluster, [&] {
        return cluster.ready(all) &&
               missing_copies(cluster, cluster.process(0)->catalogue(), all).empty();
    });
    CHECK(has_joined, "all nodes join, and all copies are made");

    add_scale_producer(cluster, 0, load);
    const bool has_topic = runs_until(cluster, [&load] { return load.has_topic; });
    CHECK(has_topic, "the topic is created");
    cluster.world().run_for(kLeadersSpread);
    for (uint32_t machine = 1; machine < nodes; ++machine)
        add_scale_producer(cluster, machine, load);

    bytes.clear();
    load.wanted = kScaleRecords;
    const bool is_stored = runs_until(cluster, [&load] { return load.stored == load.wanted; });
    CHECK(is_stored, "every record is stored");
    size_t most = 0;
    for (const auto& machine : cluster.machines())
        most = std::max(most, bytes[machine->index]);
    return static_cast<double>(most) / static_cast<double>(kScaleRecords);
}

}  // namespace asterias::sim
