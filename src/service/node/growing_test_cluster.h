// A simulated cluster with a balancer and spare machines. Included by tests only.
#pragma once

#include "service/node/node_test_cluster.h"

namespace asterias::node {

// Machine i is node i + 1.
class Growing : public Cluster {
public:
    explicit Growing(uint32_t founders, uint64_t seed = 1)
        : Cluster(founders, seed, 1 + seed % 2, 4) {
        balance = {.mode = "repair", .after = seconds(2)};
        segment_bytes = 128 * 1024;
    }
    void found() {
        EXPECT_TRUE(start_all());
        EXPECT_EQ(count(0), 1);
    }
    void lose_disk(size_t i) {
        crash(i);
        directory = "empty";
        machines[i]->engine = {};
    }
    template <typename T>
    T await(size_t i, port::Task<T> task) {
        const auto out = launch(i, std::move(task));
        EXPECT_TRUE(arrives(out, seconds(60)));
        return out->value();
    }
    std::string ask(size_t i, NodeChange what) {
        const auto answer =
            await(i, as_text(processes[i]->node->cluster().roster().apply(std::move(what))));
        return answer ? *answer : answer.error().context;
    }
    std::string list(size_t i) {
        return to_json(await(i, processes[i]->node->cluster().roster().list())).text();
    }
    bool settles(size_t i) {
        for (int looks = 0; looks < 60; ++looks) {
            world.run_for(seconds(1));
            if (list(i).contains("\"settled\":true")) return true;
        }
        return false;
    }
    // "123": the nodes that hold it.
    std::string holders(size_t i, const std::string& keyspace = "default") {
        const std::string list = order(*this, i, {ReplicaChange::What::List, keyspace, {}, {}});
        std::string nodes;
        for (char n = '1'; n <= '9'; ++n)
            if (list.contains(std::string("{\"node\":") + n)) nodes += n;
        return nodes;
    }
    int64_t count(size_t i) { return execute(i, command(kv::Op::IncrBy, {"n"})).integer; }
};

}  // namespace asterias::node
