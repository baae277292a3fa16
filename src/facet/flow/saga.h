// facet/flow/saga.h: the state machine of one run.
// 1. A step begins when all steps before it are done.
// 2. After a step has failed, no step begins or is retried. Each step that is done, or may have
//    run, is compensated once no later step is under way or has to be compensated.
// 3. A compensation that gives up is stuck. It blocks the compensations of earlier steps.
// Each public method also makes all transitions that follow from its change.
// Reference: Garcia-Molina and Salem, "Sagas", 1987.
#pragma once

#include "facet/flow/limits.def"
#include "facet/flow/store.h"

namespace asterias::flow {

// A Saga is valid only during one command.
class Saga {
public:
    Saga(Store& store, Run& run) : store_(store), run_(run), outline_(store.outline_of(run)) {}
    // Returns the saga whose step a worker has claimed, or nullopt if the run or step is gone.
    static std::optional<Saga> of(Store& store, const Claim& claim);

    const Run& run() const { return run_; }
    const Outline& outline() const { return outline_; }
    // Returns the action of the step, or its compensation once that has begun.
    const Action& action_of(size_t step) const;
    LaneRef lane_of(size_t step) const { return LaneRef::of(store_, run_, action_of(step)); }
    // Whether the step has had this phase ever since the claim was made.
    bool is_in(Phase phase, const Claim& claim) const;
    // Whether the step has waited for its full timeout (Action::patience_ms).
    bool is_late(size_t step) const;

    void start();
    // Hands the step to a worker. Requires: the step is ready, and has left its task queue (Lane).
    Claim claim(size_t step);
    void renew(const Claim& claim);
    void report(Report report);
    // Requires: the step is ready, is_late() holds, and its service is unreachable.
    void lose_patience(size_t step);
    // Handles a step's timer. kStepsMax means the run's own timer, which invalidates the run.
    void on_timer(size_t step);

    // Requires: the step is a signal step that has neither received its signal nor ended.
    void signal(size_t step, Bytes data);
    // Requires: the run is running.
    void cancel(const std::string& user);
    // retry() and skip() require that the step is stuck.
    void retry(size_t step, const std::string& user);
    void skip(size_t step, const std::string& user);
    // Deletes the run, which must not be used afterwards. Requires: the run has ended.
    void remove();

private:
    Claim claim_of(size_t step) const;
    void set_timer(int64_t& due_ms, int64_t at_ms, size_t step);
    void enter(size_t step, Phase phase, int64_t due_ms = 0);
    void record(size_t step, Event::What what, std::string detail = {});
    void keep_result(size_t step, StepResult result);
    void begin(size_t step);
    void make_ready(size_t step, LaneRef::End end);
    void rest(size_t step, uint64_t earlier_tries);
    void succeed(size_t step);
    void give_up(size_t step, const std::string& error);
    void on_failure(size_t step, const Report& report);
    void advance();
    State go_forward();
    State go_back();

    Store& store_;
    Run& run_;
    const Outline& outline_;
};

}  // namespace asterias::flow
