// sim/world/modes/survival_trial.h: keeps asking the nodes `why` and `may-stop`, and compares the
// answers with the replicas on the machines (`world trial=survival`).
// A replica is complete if its disk has all that any replica knew as committed when the question
// began. For every group, this must hold when the answer comes:
// 1. After "All is well", a majority of complete replicas remains if any minority of them fails.
// 2. After "may stop", a majority of complete replicas remains without that node.
// Once the faults have ended, all must be well again.
#pragma once

#include "sim/world/modes/trial.h"

namespace asterias::sim {

class SurvivalTrial final : public Trial {
public:
    SurvivalTrial(Cluster& cluster, const WorldSpec& world)
        : Trial(cluster, world, milliseconds(200)) {}

private:
    struct Question {
        std::map<GroupId, LogIndex> committed{};
        std::vector<uint32_t> running;
        std::vector<uint64_t> ready_boots{};
        Duration began;
        uint32_t stopping;  // the machine that `may-stop` is asked about
    };

    node::KeyspaceChange creation() const override { return {}; }
    void step() override;
    std::string conclude() override;

    // The trial outlives the tasks, and the node ends them.
    port::Task<> ask_why(node::Node& node, Question question);
    port::Task<> ask_may_stop(node::Node& node, Question question);
    std::vector<uint32_t> complete(const Question& question, GroupId group) const;

    Duration last_well_{};  // when the latest question with that answer began
};

}  // namespace asterias::sim
