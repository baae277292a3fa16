// facet/flow/saga.h: the state machine of one run.
// 1. A step begins when all steps before it are done.
// 2. After a step has failed, none begins or is tried again. Each step that is done, or may have
//    run, is compensated once no step behind it is under way or has to be compensated.
// 3. A compensation that gives up is stuck. It holds up those of the steps before it.
// Each public change also does all that follows from it.
// Reference: Garcia-Molina and Salem, "Sagas", 1987.
#pragma once

#include "facet/flow/lanes.h"
#include "facet/flow/limits.def"

namespace asterias::flow {

// Lives within one command.
class Saga {
public:
    Saga(Store& store, Run& run) : store_(store), run_(run), outline_(store.outline_of(run)) {}
    // Nothing if the run or the step does not exist.
    static std::optional<Saga> of(Store& store, const Claim& claim);

    const Run& run() const { return run_; }
    const Outline& outline() const { return outline_; }
    // That of the step, or of its compensation once that has begun.
    const Action& action_of(size_t step) const;
    LaneRef lane_of(size_t step) const { return LaneRef::of(store_, run_, action_of(step)); }
    // Whether the step has had this phase ever since the claim was made.
    bool is_in(Phase phase, const Claim& claim) const;
    // Whether the step has waited as long as its patience allows.
    bool is_late(size_t step) const;

    void start();
    // Requires: the step is ready, and its entry has left the lane.
    Claim claim(size_t step);
    void renew(const Claim& claim);
    void report(Report report);
    // Requires: the step is ready and late, and its service is away.
    void lose_patience(size_t step);
    // kStepsMax stands for the run itself, which may not be used afterwards.
    void on_timer(size_t step);

    // Requires: the step is a signal that has not come, and has not ended.
    void signal(size_t step, Bytes data);
    // Requires: the run is running.
    void cancel(const std::string& user);
    // These two require a step that is stuck.
    void retry(size_t step, const std::string& user);
    void skip(size_t step, const std::string& user);
    // Requires: the run has ended. It may not be used afterwards.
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
