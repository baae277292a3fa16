#include "sim/world/modes/survival_trial.h"

#include <algorithm>

#include "service/cluster/services.h"
#include "service/node/node.h"

namespace asterias::sim {

void SurvivalTrial::step() {
    ask(any_running(), command(kv::Op::IncrBy, "counter", 1), {}, [](const auto&, Fate) {});
    Question question{.running = running(), .began = now(), .stopping = any_running()};
    for (const auto& machine : cluster_.machines())
        question.ready_boots.push_back(machine->ready_boot);
    for (const uint32_t machine : question.running)
        for (const ReplicaView& replica : cluster_.process(machine)->replicas()) {
            LogIndex& committed = question.committed[replica.group];
            committed = std::max(committed, replica.commit);
        }
    const auto task = prng_.below(3) > 0 ? &SurvivalTrial::ask_why : &SurvivalTrial::ask_may_stop;
    cluster_.process(any_running())->use_node([this, task, question](node::Node& node) {
        return (this->*task)(node, question);
    });
}

// A machine that has failed since the question began counts with what it had last. That failure is
// one of those that the answer speaks of.
std::vector<uint32_t> SurvivalTrial::complete(const Question& question, GroupId group) const {
    std::vector<uint32_t> machines;
    const auto is_complete = [&](const ReplicaView& replica) {
        return replica.group == group && !replica.stopped &&
               replica.durable >= question.committed.at(group);
    };
    for (uint32_t machine = 0; machine < cluster_.machines().size(); ++machine) {
        const Process* process = cluster_.process(machine);
        const bool runs = process && process->ready();
        const Machine& own = *cluster_.machines()[machine];
        const bool has_run = std::ranges::count(question.running, machine) > 0 ||
                             own.ready_boot > question.ready_boots[machine];
        if ((runs && std::ranges::any_of(process->replicas(), is_complete)) ||
            (has_run && std::ranges::any_of(own.last_replicas, is_complete)))
            machines.push_back(machine);
    }
    return machines;
}

port::Task<> SurvivalTrial::ask_why(node::Node& node, Question question) {
    const auto diagnosis = co_await node.cluster().diagnoser().diagnose("");
    if (!diagnosis) co_return;
    for (const admin::Finding& finding : diagnosis->findings)
        count("survival.reduced", finding.is(admin::FindingCode::SurvivalReduced));
    if (!diagnosis->well()) co_return;
    count("survival.well");
    last_well_ = std::max(last_well_, question.began);
    for (const auto& [group, committed] : question.committed) {
        const size_t voters = cluster_.committed(group).voters.size();
        const size_t have = complete(question, group).size(), promised = (voters - 1) / 2;
        if (voters > 0 && have < voters / 2 + 1 + promised)
            breach("all was well for a question at " + time_text(question.began) + ", but only " +
                   std::to_string(have) + " of the " + std::to_string(voters) +
                   " replicas of group " + to_string(group) + " have its entry " +
                   to_string(committed));
    }
}

port::Task<> SurvivalTrial::ask_may_stop(node::Node& node, Question question) {
    const survival::Stop stop{{cluster_.node_of(question.stopping)}};
    const auto verdict = co_await node.cluster().assessor().may_stop(stop, "");
    if (!verdict) co_return;
    count(verdict->may_stop ? "survival.may_stop" : "survival.must_not_stop");
    if (!verdict->may_stop) co_return;
    for (const auto& [group, committed] : question.committed) {
        std::vector<uint32_t> left = complete(question, group);
        std::erase(left, question.stopping);
        if (2 * left.size() <= cluster_.committed(group).voters.size())
            breach(name_of(question.stopping) + " could stop for a question at " +
                   time_text(question.began) + ", but only " + std::to_string(left.size()) +
                   " other replicas of group " + to_string(group) + " have its entry " +
                   to_string(committed));
    }
}

std::string SurvivalTrial::conclude() {
    const Duration healed = now();
    return within(world_.liveness, [&] {
        if (!running().empty()) step();
        return last_well_ >= healed ? "" : "why does not say that all is well";
    });
}

}  // namespace asterias::sim
