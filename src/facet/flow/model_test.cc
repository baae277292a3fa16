// Random graphs of steps, under workers that fail, vanish and answer late. The model knows only
// which effects have happened, and judges each new one and the end of each run by that.
#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/flow/flow_test_bench.h"
#include "wire/json/writer.h"

namespace asterias::flow {
namespace {

struct ModelStep {
    Kind kind = Kind::Call;
    std::set<size_t> before{};
    bool has_compensation = false;
    int effects = 0, compensations = 0;
    bool was_given = false, is_compensating = false;
    std::map<bool, std::string> keys{};  // by whether it compensates
};

class Model {
public:
    explicit Model(uint64_t seed) : prng_(seed) {}

    void run() {
        for (int i = 0; i < 400; ++i)
            act();
        is_calm_ = true;
        for (int i = 0; i < 60; ++i) {
            for (const auto& [id, steps] : runs_)
                bench_.run(resp::CommandId::FlowRetry, {"f", id});
            take();
            while (!held_.empty())
                work();
            bench_.pass(1000);
        }
        for (const auto& [id, steps] : runs_)
            judge(id, steps);
        bench_.pass(1'000'000);
        bench_.take();
        EXPECT_EQ(bench_.tables(), "");
        EXPECT_EQ(bench_.pass(1'000'000), 0U);
    }

    std::map<std::string, int> ends;

private:
    json::Object action_for(Kind kind, size_t place) {
        json::Object action;
        if (kind == Kind::Sleep) return action.add("sleep", "700ms");
        if (kind == Kind::Signal)
            return action.add("signal", "s" + std::to_string(place)).add("timeout", "9s");
        action.add("attempts", 2).add("backoff", "100ms").add("patience", "3s");
        if (kind == Kind::Call) return action.add("call", prng_.chance(0.5) ? "one" : "two");
        return action.add("queue", "q").add("body", "");
    }

    void start() {
        const std::string id = std::to_string(runs_.size());
        std::vector<ModelStep>& steps = runs_[id];
        json::Array all;
        for (size_t place = 0, count = prng_.between(1, 6); place < count; ++place) {
            constexpr Kind kKinds[] = {Kind::Call,    Kind::Call,  Kind::Message,
                                       Kind::Message, Kind::Sleep, Kind::Signal};
            ModelStep step{.kind = kKinds[prng_.below(6)], .has_compensation = prng_.chance(0.7)};
            json::Array after;
            for (size_t other = 0; other < place; ++other) {
                if (prng_.chance(0.5)) continue;
                after.add("s" + std::to_string(other));
                step.before.insert(other);
                step.before.insert(steps[other].before.begin(), steps[other].before.end());
            }
            json::Object text = action_for(step.kind, place);
            text.add("name", "s" + std::to_string(place)).add("after", after);
            if (step.has_compensation)
                text.add("compensation", action_for(kKinds[prng_.below(4)], place));
            all.add(text);
            steps.push_back(std::move(step));
        }
        const std::string text = json::Object().add("keep", "15min").add("step", all).text();
        ASSERT_EQ(bench_.say(resp::CommandId::FlowStart, {"f", text, "ID", id}), id);
    }

    void act() {
        const uint64_t choice = runs_.empty() ? 0 : prng_.below(100);
        if (choice < 6) return start();
        const std::string id = std::to_string(prng_.below(runs_.size()));
        if (choice < 7) bench_.run(resp::CommandId::FlowCancel, {"f", id});
        if (choice < 25)
            bench_.run(resp::CommandId::FlowSignal,
                       {"f", id, "s" + std::to_string(prng_.below(6))});
        else if (choice < 30)
            bench_.run(resp::CommandId::FlowRetry, {"f", id});
        else if (choice < 40)
            bench_.pass(prng_.chance(0.1) ? kClaimMs : 200);
        else if (choice < 60)
            take();
        else if (!held_.empty())
            work();
    }

    void take() {
        const Tasks given = bench_.take(is_calm_ ? 1000 : prng_.between(1, 4));
        for (const Task& task : given.tasks) {
            const Definition definition =
                read_definition(given.definitions[task.definition]).value();
            ModelStep& step = runs_[task.id][task.claim.step];
            const std::string key = idempotency_key_of(definition, task);
            const auto [first, is_new] = step.keys.try_emplace(task.claim.compensates, key);
            EXPECT_EQ(first->second, key);
            EXPECT_EQ(keys_.insert(key).second, is_new);
            check_order(runs_[task.id], task.claim);
            held_.emplace_back(task, action_of(definition, task).kind == Kind::Call);
        }
    }

    static void check_order(std::vector<ModelStep>& steps, const Claim& claim) {
        ModelStep& step = steps[claim.step];
        (claim.compensates ? step.is_compensating : step.was_given) = true;
        for (size_t other = 0; other < steps.size(); ++other) {
            const ModelStep& one = steps[other];
            if (!claim.compensates) {
                EXPECT_FALSE(one.is_compensating) << "a step begins after a compensation";
                EXPECT_FALSE(step.before.contains(other) && one.kind < Kind::Sleep && !one.effects);
            } else if (one.before.contains(claim.step) && one.has_compensation && one.effects) {
                EXPECT_GT(one.compensations, 0) << "a later step is not compensated yet";
            }
        }
        EXPECT_TRUE(step.was_given || step.kind >= Kind::Sleep);
    }

    // A transaction may be delivered again, also after its failure was reported. A call that comes
    // after the end of its step has no effect, as the manual asks of services.
    void work() {
        std::swap(held_[prng_.below(held_.size())], held_.back());
        const auto [task, is_call] = held_.back();
        held_.pop_back();
        ModelStep& step = runs_[task.id][task.claim.step];
        int& effects = task.claim.compensates ? step.compensations : step.effects;
        const auto outcome = is_calm_ || prng_.chance(0.7)
                                 ? FlowOutcome::Done
                                 : static_cast<FlowOutcome>(prng_.between(1, 5));
        if (!is_call && outcome == FlowOutcome::Done) {
            effects += bench_.commit(task);
            if (!is_calm_ && prng_.chance(0.1)) held_.emplace_back(task, false);
            return;
        }
        if (is_call && (outcome == FlowOutcome::Done || outcome == FlowOutcome::Unknown) &&
            (task.claim.compensates || !is_cancelled_late(task)))
            effects = 1;
        if (is_calm_ || prng_.chance(0.9))
            bench_.report(
                task, !is_call && outcome >= FlowOutcome::Unknown ? FlowOutcome::Busy : outcome);
        if (!is_call && !is_calm_ && prng_.chance(0.3)) held_.emplace_back(task, false);
    }

    bool is_cancelled_late(const Task& task) {
        const json::Value run = bench_.show(task.id);
        const std::string state = run.array("steps")[task.claim.step].string("state");
        return state == "cancelled" || state == "failed";
    }

    void judge(const std::string& id, const std::vector<ModelStep>& steps) {
        const std::string state = bench_.show(id).string("state");
        ++ends[state];
        ASSERT_TRUE(state == "completed" || state == "compensated") << id << " is " << state;
        for (const ModelStep& step : steps) {
            EXPECT_LE(std::max(step.effects, step.compensations), 1);
            if (state == "completed") {
                EXPECT_EQ(step.effects, step.kind < Kind::Sleep);
                EXPECT_FALSE(step.is_compensating);
            } else if (step.has_compensation && step.kind == Kind::Message) {
                EXPECT_EQ(step.compensations, step.effects);
            } else if (step.has_compensation) {
                EXPECT_GE(step.compensations, step.effects);
            }
        }
    }

    Prng prng_;
    Bench bench_;
    std::map<std::string, std::vector<ModelStep>> runs_;
    std::vector<std::pair<Task, bool>> held_;
    std::set<std::string> keys_;
    bool is_calm_ = false;
};

TEST(FlowModel, EveryRunEndsWithTheEffectsThatItsStatePromises) {
    std::map<std::string, int> ends;
    for (uint64_t seed = 1; seed <= 100 && !HasFailure(); ++seed) {
        SCOPED_TRACE(seed);
        Model model(seed);
        model.run();
        for (const auto& [state, count] : model.ends)
            ends[state] += count;
    }
    EXPECT_GT(ends["completed"], 200);
    EXPECT_GT(ends["compensated"], 200);
}

}  // namespace
}  // namespace asterias::flow
