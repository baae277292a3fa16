// sim-traffic: what nodes send to each other, for each write and at rest, as the cluster grows.
// With the argument `scale`: what the busiest node handles of the writes to a divided keyspace.
// With the argument `topics`: what the busiest node handles of the records of a topic.
// With the argument `regions`: the same as `scale`, with the nodes in five regions.
// Prints the tables of docs/internals/long-checks.md, which also has the method.
#include <cstdio>
#include <numeric>
#include <string_view>

#include "base/check.h"
#include "sim/world/client.h"
#include "sim/world/node_operator.h"
#include "sim/world/raft_process.h"
#include "sim/world/topics/scale.h"

namespace asterias::sim {
namespace {

constexpr Duration kSettle = seconds(90), kRest = seconds(60), kWarmUp = seconds(1);

struct Traffic {
    double messages = 0, bytes = 0, connections = 0;
};

Profile profile_of(uint64_t nodes, uint64_t keyspaces, bool has_regions) {
    Profile profile{.seed = 1};
    if (has_regions) profile.world.roster = "regions";
    profile.world.nodes = {nodes, nodes};
    profile.world.keyspaces = {keyspaces, keyspaces};
    return profile;
}

class Measurement {
public:
    Measurement(uint32_t nodes, uint64_t keyspaces, Workload workload, bool has_regions = false)
        : profile_(profile_of(nodes, keyspaces, has_regions)),
          workload_(std::move(workload)),
          cluster_(profile_, RaftProcess::make, {}),
          keyspaces_(cluster_.keyspaces()),
          all_(nodes) {
        std::iota(all_.begin(), all_.end(), 0u);
        seen_.now = [this] { return cluster_.now(); };
        cluster_.set_sizes({.segment_bytes = 1 << 20,
                            .slice_bytes = 1 << 18,
                            .flush_bytes = 1 << 22,
                            .nodes_change = true});
        cluster_.world().set_tap([this](const Tapped& sent) { count(sent); });
        cluster_.boot_all();
        for (const uint32_t i : all_)
            cluster_.switch_on(i);
        cluster_.world().run_for(kSettle);
        CHECK(cluster_.ready(all_) &&
                  missing_copies(cluster_, cluster_.process(0)->catalogue(), all_).empty(),
              "all nodes have joined, and all copies are made");
    }

    // From now on the clients use only `default`.
    void divide(uint32_t partitions) {
        keyspaces_.clear();
        cluster_.process(0)->divide_keyspace("default", partitions, [](const std::string&) {});
        cluster_.world().run_for(kSettle / 3);
        const auto known = cluster_.process(0)->catalogue();
        CHECK(!known.unsettled && known.groups.size() > partitions, "it is divided");
    }
    // What the busiest node has sent and received for each write, in the last writing().
    Traffic busiest() const {
        Traffic most;
        for (const auto& [node, own] : by_node_)
            most = {std::max(most.messages, own.messages), std::max(most.bytes, own.bytes)};
        const auto writes = static_cast<double>(seen_.asked.size());
        return {most.messages / writes, most.bytes / writes};
    }

    // The same, less each node's own traffic in a rest of the same length, which follows now.
    Traffic busiest_beyond_rest(Duration time) {
        const auto loaded = by_node_;
        during(time);
        for (auto& [node, own] : by_node_)
            own = {loaded.at(node).messages - own.messages, loaded.at(node).bytes - own.bytes};
        return busiest();
    }

    // For each second.
    Traffic during(Duration time) {
        counted_ = {};
        by_node_.clear();
        cluster_.world().run_for(time);
        const double s = std::chrono::duration<double>(time).count();
        return {counted_.messages / s, counted_.bytes / s, counted_.connections / s};
    }

    // For each acknowledged write, beyond the traffic at rest.
    Traffic writing(uint64_t pipeline, Duration gap, Duration time, const Traffic& rest) {
        for (int i = 0; i < 64; ++i)
            add_client(pipeline, gap);
        cluster_.world().run_for(kWarmUp);
        seen_.asked.clear();
        const Traffic all = during(time);
        const auto done = std::ranges::count(seen_.asked, Fate::Ok, &Question::fate);
        CHECK(done > 0 && done == std::ssize(seen_.asked), "every write succeeds");
        for (const NodeIndex client : clients_)
            cluster_.world().crash(client);
        const double rate = static_cast<double>(done) / std::chrono::duration<double>(time).count();
        return {(all.messages - rest.messages) / rate, (all.bytes - rest.bytes) / rate};
    }

private:
    void add_client(uint64_t pipeline, Duration gap) {
        Client::Plan plan{.id = clients_.size() + 1,
                          .pipeline = pipeline,
                          .gap = gap,
                          .timeout = workload_.timeout,
                          .reconnect = 0.2};
        for (const uint32_t i : all_)
            plan.doors.push_back({i, cluster_.machines()[i]->door});
        Prng& prng = cluster_.prng();
        plan.source.emplace(workload_, 0, plan.id, keyspaces_, false, prng.split());
        World& world = cluster_.world();
        clients_.push_back(world.add_node("c" + std::to_string(plan.id), {}));
        world.boot(clients_.back(), [&](const std::vector<port::Shard*>& shards) {
            return std::make_shared<Client>(*shards[0], std::move(plan), seen_, prng.split());
        });
    }

    void count(const Tapped& sent) {
        if (std::max(sent.from, sent.to) > cluster_.machines().back()->index) return;  // a client
        const auto [it, fresh] = unread_.try_emplace({sent.connection, sent.from});
        if (fresh && !unread_.contains({sent.connection, sent.to})) ++counted_.connections;
        counted_.bytes += static_cast<double>(sent.bytes.size());
        const double before = counted_.messages;
        Bytes rest = Bytes::copy(it->second.append(sent.bytes));
        for (size_t used = 0;
             std::holds_alternative<rpc::Frame>(rpc::read_frame(rest, used).value());
             rest = rest.suffix(used))
            ++counted_.messages;
        it->second = rest.str();
        for (const NodeIndex node : {sent.from, sent.to}) {
            by_node_[node].messages += counted_.messages - before;
            by_node_[node].bytes += static_cast<double>(sent.bytes.size());
        }
    }

    const Profile profile_;
    const Workload workload_;
    Observations seen_;
    Traffic counted_;
    std::map<NodeIndex, Traffic> by_node_;
    std::map<std::pair<uint64_t, NodeIndex>, std::string> unread_;  // by connection and sender
    Cluster cluster_;
    std::vector<std::string> keyspaces_;  // that the clients use beside `default`
    std::vector<uint32_t> all_;
    std::vector<NodeIndex> clients_;
};

void print_row(uint32_t nodes) {
    Measurement measurement(nodes, 7,
                            {.kind = "order", .value_bytes = {256, 256}, .reads = {0, 0}});
    const Traffic rest = measurement.during(kRest);
    const Traffic single = measurement.writing(1, milliseconds(64), seconds(10), rest);
    const Traffic piped = measurement.writing(16, milliseconds(8), seconds(4), rest);
    std::printf("| %u | %.1f, %.0f B | %.1f, %.0f B | %.1f, %.0f B, %.1f | %.0f, %.1f kB, %.0f |\n",
                nodes, single.messages, single.bytes, piped.messages, piped.bytes,
                rest.messages / nodes, rest.bytes / nodes, rest.connections / nodes, rest.messages,
                rest.bytes / 1000, rest.connections);
}

void print_scale() {
    std::puts("| nodes | messages of the busiest node for each write | bytes |\n|---|---|---|");
    for (const uint32_t nodes : {3, 6, 9, 16, 32, 64}) {
        Measurement measurement(nodes, 1,
                                {.kind = "counter", .keys = {8192, 8192}, .reads = {0, 0}});
        measurement.divide(128);
        measurement.writing(1, milliseconds(16), seconds(5), {});
        const Traffic most = measurement.busiest();
        std::printf("| %u | %.2f | %.0f |\n", nodes, most.messages, most.bytes);
        std::fflush(stdout);
    }
}

// The clients offer the same load to each cluster. Returns false if the bytes grow with the nodes.
bool print_regions() {
    std::puts(
        "| nodes | for each write: messages, bytes | of the busiest node | "
        "one node at rest, each second |\n|---|---|---|---|");
    std::vector<double> busiest;
    for (const uint32_t nodes : {20, 60}) {
        Measurement measurement(nodes, 1,
                                {.kind = "counter", .keys = {8192, 8192}, .reads = {0, 0}}, true);
        measurement.divide(32);
        const Traffic rest = measurement.during(seconds(10));
        const Traffic each = measurement.writing(1, milliseconds(16), seconds(10), rest);
        const Traffic most = measurement.busiest_beyond_rest(seconds(10));
        std::printf("| %u | %.1f, %.0f | %.2f, %.0f | %.0f, %.0f |\n", nodes, each.messages,
                    each.bytes, most.messages, most.bytes, rest.messages / nodes,
                    rest.bytes / nodes);
        std::fflush(stdout);
        busiest.push_back(most.bytes);
    }
    return busiest.back() <= busiest.front();
}

// Returns false if the bytes of the busiest node do not fall in proportion, within a quarter.
bool print_topic_scale() {
    std::puts(
        "| nodes | bytes of the busiest node for each record | times the nodes |\n|---|---|---|");
    double of_three = 0;
    bool is_in_proportion = true;
    for (const uint32_t nodes : {3, 6, 12, 24}) {
        const double bytes = busiest_bytes_per_record(nodes);
        std::printf("| %u | %.0f | %.0f |\n", nodes, bytes, bytes * nodes);
        std::fflush(stdout);
        if (nodes == 3) of_three = bytes;
        // Six nodes share the smallest number of groups, eight, which they cannot lead evenly.
        is_in_proportion &= nodes == 6 || bytes * nodes <= 1.25 * 3 * of_three;
    }
    return is_in_proportion;
}

}  // namespace
}  // namespace asterias::sim

int main(int count, char** arguments) {
    if (count > 1 && std::string_view(arguments[1]) == "scale") {
        asterias::sim::print_scale();
        return 0;
    }
    if (count > 1 && std::string_view(arguments[1]) == "regions")
        return asterias::sim::print_regions() ? 0 : 1;
    if (count > 1 && std::string_view(arguments[1]) == "topics")
        return asterias::sim::print_topic_scale() ? 0 : 1;
    std::puts(
        "| nodes | a single write: messages, bytes | a pipelined write | a second at rest, for "
        "each node: messages, bytes, new connections | for all nodes |\n|---|---|---|---|---|");
    for (const uint32_t nodes : {3, 5, 8, 16, 32})
        asterias::sim::print_row(nodes);
}
