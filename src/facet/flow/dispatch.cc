#include "facet/flow/dispatch.h"

#include "facet/flow/saga.h"

namespace asterias::flow {
namespace {

// Of one command. Entries and turns that give no task count, too.
constexpr size_t kEntriesSeenMost = 256, kTasksBytesGoal = 1024 * 1024;
constexpr size_t kTasksOfTurn = 16, kTimersOfExchange = 64;

// Gives the tasks of one reply.
class Dealer {
public:
    Dealer(Store& store, uint64_t room) : store_(store), room_(room) {}

    Tasks deal() {
        while (store_.has_turns() && has_room()) {
            LaneRef lane = LaneRef::next_in_turn(store_);
            ++seen_;
            for (size_t i = 0; i < kTasksOfTurn && lane.has_task() && has_room(); ++i, ++seen_) {
                const Claim entry = lane.front();
                lane.pop();
                if (auto saga = Saga::of(store_, entry); saga && saga->is_in(Phase::Ready, entry))
                    add(*saga, entry.step);
            }
            lane.review();
        }
        out_.has_more = store_.has_turns();
        out_.stuck_runs = store_.runs_in(State::Stuck);
        return std::move(out_);
    }

private:
    bool has_room() const {
        return out_.tasks.size() < room_ && seen_ < kEntriesSeenMost && bytes_ < kTasksBytesGoal;
    }

    void add(Saga& saga, size_t step) {
        const Run& run = saga.run();
        const Action& action = saga.action_of(step);
        const auto [place, is_new] = places_.try_emplace(run.digest, out_.definitions.size());
        if (is_new) {
            out_.definitions.push_back(store_.get(key_of(Table::Definition, run.digest)).value());
            bytes_ += out_.definitions.back().size();
        }
        Task task{saga.claim(step), place->second, run.name,          run.id,
                  run.nonce,        run.owner,     !run.call.empty(), run.steps[step].may_have_run};
        if (action.uses_input || task.is_queued_call)
            task.input = store_.get(key_of(Table::Input, run.serial)).value_or(Bytes());
        bytes_ += task.input.size();
        task.results.resize(static_cast<size_t>(std::bit_width(action.results)));
        for (uint64_t other = 0; other < task.results.size(); ++other) {
            if (!(action.results & only(other)) || !run.steps[other].has_result) continue;
            auto result = store_.get_as<StepResult>(key_of(Table::Result, run.serial, other));
            bytes_ += result.value().body.size();
            task.results[other] = std::move(result);
        }
        out_.tasks.push_back(std::move(task));
        if (run.trace.empty()) return;
        out_.traces.resize(out_.tasks.size());
        out_.traces.back() = run.trace;
        bytes_ += run.trace.size();
    }

    Store& store_;
    const uint64_t room_;
    Tasks out_;
    std::map<uint64_t, size_t> places_;  // of definitions, by digest
    size_t seen_ = 0, bytes_ = 0;
};

// The steps behind the one that was tried would not reach the service either.
void end_patience(Store& store, LaneRef lane, size_t& budget) {
    for (; !lane.is_empty(); --budget) {
        if (budget == 0) return lane.pause_until(store.now() + 1);
        const Claim entry = lane.front();
        auto saga = Saga::of(store, entry);
        const bool is_ready = saga && saga->is_in(Phase::Ready, entry);
        if (is_ready && !saga->is_late(entry.step)) return;
        lane.pop();
        if (is_ready) saga->lose_patience(entry.step);
    }
}

}  // namespace

// Reports and renewals come before timers, so a claim outlasts the election of a leader.
Tasks exchange_work(Store& store, Exchange exchange) {
    if (exchange.is_first) store.head.armed_ms = 0;
    size_t budget = kEntriesSeenMost;
    for (Report& report : exchange.reports) {
        auto saga = Saga::of(store, report.claim);
        if (!saga || report.outcome > FlowOutcome::Away) continue;
        std::optional<LaneRef> away;
        if (report.outcome == FlowOutcome::Away && saga->is_in(Phase::Claimed, report.claim))
            away.emplace(saga->lane_of(report.claim.step));
        saga->report(std::move(report));
        if (away) end_patience(store, *away, budget);
    }
    for (const Claim& claim : exchange.renewals)
        if (auto saga = Saga::of(store, claim)) saga->renew(claim);
    run_timers(store, kTimersOfExchange);
    return Dealer(store, exchange.room).deal();
}

bool commit_work(Store& store, const Commit& commit) {
    for (const Claim& claim : commit.claims) {
        auto saga = Saga::of(store, claim);
        if (!saga || !saga->is_in(Phase::Claimed, claim)) return false;
        saga->report({claim});
    }
    return true;
}

void run_timers(Store& store, size_t most) {
    for (const std::string& subject : store.due_subjects(most)) {
        if (subject[0] == static_cast<char>(Table::Lane))
            LaneRef(store, subject.substr(1, subject.size() - 2)).pause_until(0);
        else if (Run* run = store.run(number_at(subject, 1)))
            Saga(store, *run).on_timer(number_at(subject, 1 + sizeof(uint64_t)));
    }
}

}  // namespace asterias::flow
