#include "facet/flow/saga.h"

#include "base/mutant.h"

namespace asterias::flow {
namespace {

using What = Event::What;

constexpr int64_t kBusyRestMsMost = 2000;
constexpr uint64_t kDoublingsMost = 20;

}  // namespace

std::optional<Saga> Saga::of(Store& store, const Claim& claim) {
    Run* run = store.run(claim.run);
    if (!run || claim.step >= run->steps.size()) return std::nullopt;
    return Saga(store, *run);
}

const Action& Saga::action_of(size_t step) const {
    const StepOutline& outline = outline_.steps[step];
    return run_.steps[step].compensates ? *outline.compensation : outline.action;
}

Claim Saga::claim_of(size_t step) const {
    return {run_.serial, step, run_.steps[step].ticket, run_.steps[step].compensates};
}

bool Saga::is_in(Phase phase, const Claim& claim) const {
    return run_.steps[claim.step].phase == phase && claim_of(claim.step) == claim;
}

// ------------------------------------------------------------------------------- one step

void Saga::set_timer(int64_t& due_ms, int64_t at_ms, size_t step) {
    store_.set_timer(due_ms, at_ms, key_of(Table::Run, run_.serial, uint64_t{step}));
}

void Saga::enter(size_t step, Phase phase, int64_t due_ms) {
    Step& now = run_.steps[step];
    if (const int change = (phase == Phase::Claimed) - (now.phase == Phase::Claimed))
        lane_of(step).count_claim(change);
    now.phase = phase;
    ++now.ticket;
    set_timer(now.due_ms, due_ms, step);
}

void Saga::record(size_t step, What what, std::string detail) {
    const auto repeats = [](const Event& event) { return event.what >= What::AttemptFailed; };
    std::vector<Event>& history = run_.history;
    history.push_back({std::max<int64_t>(0, store_.wall_ms() - run_.started_wall_ms), step,
                       run_.steps[step].compensates, what, std::move(detail)});
    if (std::cmp_greater(std::ranges::count_if(history, repeats), kRepeatedEventsMax))
        history.erase(std::ranges::find_if(history, repeats));
}

// Only a queued call replaces a result, and it has no other one.
void Saga::keep_result(size_t step, StepResult result) {
    if (std::exchange(run_.steps[step].has_result, true)) run_.result_bytes = 0;
    if (run_.result_bytes + result.body.size() > kResultsBytesMax)
        result = {StepResult::Form::TooLarge, result.status};
    run_.result_bytes += result.body.size();
    store_.put(key_of(Table::Result, run_.serial, uint64_t{step}),
               members::encode(result, result.body.size() + 64));
}

void Saga::begin(size_t step) {
    Step& now = run_.steps[step];
    const Action& action = action_of(step);
    now.failures = now.busy_tries = 0;
    now.since_ms = store_.now();
    now.error.clear();
    record(step, What::Began);
    if (action.kind < Kind::Sleep) return make_ready(step, LaneRef::End::Back);
    if (action.kind == Kind::Signal ? now.has_result : action.time_ms == 0) return succeed(step);
    enter(step, Phase::Waiting, action.time_ms ? store_.now() + action.time_ms : 0);
}

void Saga::make_ready(size_t step, LaneRef::End end) {
    enter(step, Phase::Ready);
    lane_of(step).push(claim_of(step), end);
}

// Up to a quarter is taken off by chance, so that runs that fail together do not return together.
void Saga::rest(size_t step, uint64_t earlier_tries) {
    const Action& action = action_of(step);
    int64_t rest_ms = std::min(action.backoff_ms << std::min(earlier_tries, kDoublingsMost),
                               action.backoff_max_ms);
    if (run_.steps[step].busy_tries > 0) rest_ms = std::min(rest_ms, kBusyRestMsMost);
    const uint64_t chance = (run_.nonce >> earlier_tries % 32) + step;
    rest_ms -= static_cast<int64_t>(chance % static_cast<uint64_t>(rest_ms / 4 + 1));
    enter(step, Phase::Resting, store_.now() + rest_ms);
}

void Saga::succeed(size_t step) {
    enter(step, Phase::Done);
    run_.steps[step].error.clear();
    record(step, What::Done);
}

void Saga::give_up(size_t step, const std::string& error) {
    Step& now = run_.steps[step];
    enter(step, now.compensates ? Phase::Stuck : Phase::Failed);
    record(step, now.compensates ? What::Stuck : What::Failed, now.error = error);
    if (run_.error.empty()) run_.error = "step " + outline_.steps[step].name + ": " + error;
}

bool Saga::is_late(size_t step) const {
    const int64_t since_ms = std::max(run_.steps[step].since_ms, lane_of(step)->away_since_ms);
    return store_.now() >= since_ms + action_of(step).patience_ms;
}

void Saga::on_failure(size_t step, const Report& report) {
    Step& now = run_.steps[step];
    const Action& action = action_of(step);
    now.error = report.error;
    if (report.outcome == FlowOutcome::Away)
        return is_late(step) ? give_up(step, report.error) : make_ready(step, LaneRef::End::Front);
    if (report.outcome == FlowOutcome::Busy) {
        if (now.busy_tries++ == 0) now.since_ms = store_.now();
        return is_late(step) ? give_up(step, report.error) : rest(step, now.busy_tries - 1);
    }
    now.busy_tries = 0;
    now.may_have_run |= report.outcome == FlowOutcome::Unknown && !now.compensates;
    if (++now.failures >= action.attempts || report.outcome == FlowOutcome::Refused)
        return give_up(step, report.error);
    record(step, What::AttemptFailed, report.error);
    rest(step, now.failures - 1);
    now.since_ms = now.due_ms;
}

// ------------------------------------------------------------------------------- all steps

State Saga::go_forward() {
    StepSet done = 0;
    for (size_t step = 0; step < run_.steps.size(); ++step) {
        if (run_.steps[step].phase == Phase::Pending && !(outline_.steps[step].before & ~done))
            begin(step);
        if (run_.steps[step].phase == Phase::Done) done |= only(step);
    }
    return std::cmp_equal(std::popcount(done), run_.steps.size()) ? State::Completed
                                                                  : State::Running;
}

// A step that is claimed is left alone, since only its worker knows whether it has run.
State Saga::go_back() {
    StepSet held = 0;
    State state = State::Compensated;
    for (size_t step = run_.steps.size(); step-- > 0;) {
        Step& now = run_.steps[step];
        if (!now.compensates && now.is_under_way() && now.phase != Phase::Claimed) {
            enter(step, Phase::Cancelled);
            record(step, What::Cancelled);
        }
        const bool is_owed = outline_.steps[step].compensation && !now.compensates &&
                             !now.is_under_way() && (now.phase == Phase::Done || now.may_have_run);
        if (is_owed && !(held & only(step))) {
            now.ended_as = now.phase;
            now.compensates = true;
            begin(step);
        }
        if (!is_owed && !now.is_under_way() && now.phase != Phase::Stuck) continue;
        held |= outline_.steps[step].before;
        if (state != State::Stuck)
            state = now.phase == Phase::Stuck ? State::Stuck : State::Compensating;
    }
    return state;
}

void Saga::advance() {
    store_.set_state(run_, run_.error.empty() ? go_forward() : go_back());
    if (!run_.has_ended()) return;
    run_.ended_wall_ms = std::max(store_.wall_ms(), run_.started_wall_ms);
    set_timer(run_.due_ms, store_.now() + outline_.keep_ms, kStepsMax);
}

// ------------------------------------------------------------------------------- workers and time

void Saga::start() {
    run_.steps.resize(outline_.steps.size());
    advance();
}

Claim Saga::claim(size_t step) {
    enter(step, Phase::Claimed, store_.now() + kClaimMs);
    return claim_of(step);
}

void Saga::renew(const Claim& claim) {
    if (is_in(Phase::Claimed, claim))
        set_timer(run_.steps[claim.step].due_ms, store_.now() + kClaimMs, claim.step);
}

void Saga::report(Report report) {
    const size_t step = report.claim.step;
    const Step& now = run_.steps[step];
    const bool is_done = report.outcome == FlowOutcome::Done;
    const bool is_late_success = is_done && now.is_under_way() &&
                                 now.compensates == report.claim.compensates &&
                                 action_of(step).kind == Kind::Call;
    if (!is_in(Phase::Claimed, report.claim) && !is_late_success) return;
    if (report.outcome == FlowOutcome::Away)
        lane_of(step).note_away(report.error);
    else if (report.outcome != FlowOutcome::Busy)
        lane_of(step).note_present();
    if (report.result && !now.compensates && (is_done || !run_.call.empty()))
        keep_result(step, std::move(*report.result));
    is_done ? succeed(step) : on_failure(step, report);
    advance();
}

void Saga::lose_patience(size_t step) {
    give_up(step, lane_of(step)->error);
    advance();
}

void Saga::on_timer(size_t step) {
    if (step == kStepsMax) return remove();
    Step& now = run_.steps[step];
    if (now.due_ms == 0 || now.due_ms > store_.now()) return;  // an earlier timer has moved it
    const Kind kind = action_of(step).kind;
    if (now.phase == Phase::Claimed) {
        if (store_.head.claims_kept_ms > store_.now())
            return set_timer(now.due_ms, store_.head.claims_kept_ms, step);
        now.may_have_run |=
            kind == Kind::Call && !now.compensates && !MUTANT(flow_lost_call_not_compensated);
        record(step, What::Lost);
        make_ready(step, LaneRef::End::Front);
    } else if (now.phase == Phase::Resting) {
        make_ready(step, LaneRef::End::Back);
    } else if (kind == Kind::Sleep) {
        succeed(step);
    } else {
        give_up(step, "the signal " + action_of(step).target + " has not come in time");
    }
    advance();
}

// ------------------------------------------------------------------------------- users

void Saga::signal(size_t step, Bytes data) {
    keep_result(step, {.form = StepResult::Form::Json, .body = std::move(data)});
    record(step, What::Signalled);
    if (run_.steps[step].phase == Phase::Waiting) succeed(step);
    advance();
}

void Saga::cancel(const std::string& user) {
    run_.error = "cancelled by " + user;
    advance();
}

void Saga::retry(size_t step, const std::string& user) {
    Step& now = run_.steps[step];
    now.failures = now.busy_tries = 0;
    now.since_ms = store_.now();
    record(step, What::Retried, "by " + user);
    make_ready(step, LaneRef::End::Back);
    advance();
}

void Saga::skip(size_t step, const std::string& user) {
    enter(step, Phase::Skipped);
    record(step, What::Skipped, "by " + user);
    advance();
}

void Saga::remove() {
    set_timer(run_.due_ms, 0, kStepsMax);
    store_.remove(run_);
}

}  // namespace asterias::flow
