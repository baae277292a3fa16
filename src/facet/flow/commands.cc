// The calls that the leader of @flows evaluates. A call that is refused changes nothing.
#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/flow/saga.h"
#include "facet/flow/store.h"
#include "wire/json/writer.h"

namespace asterias::flow {
namespace {

// The replies of the commands that read runs (docs/guide/flows.md).

constexpr std::string_view kPhaseNames[] = {"pending", "ready",  "running", "retrying",
                                            "waiting", "done",   "failed",  "cancelled",
                                            "stuck",   "skipped"};
constexpr std::string_view kEventNames[] = {"began",     "done",    "failed",         "cancelled",
                                            "signalled", "skipped", "attempt failed", "worker lost",
                                            "stuck",     "retried"};

std::optional<std::string_view> unless_empty(const std::string& text) {
    return text.empty() ? std::nullopt : std::optional<std::string_view>(text);
}

json::Object summary_of(const Run& run) {
    return json::Object()
        .add("name", run.name)
        .add("id", run.id)
        .add("state", kStateNames[std::to_underlying(run.state)])
        .add("call", unless_empty(run.call))
        .add("user", run.owner.name)
        .add("started_ms", run.started_wall_ms)
        .add("ended_ms", run.has_ended() ? std::optional(run.ended_wall_ms) : std::nullopt)
        .add("error", unless_empty(run.error));
}

json::Object action_in(const Action& action, Phase phase) {
    return json::Object()
        .add("kind", kKindNames[std::to_underlying(action.kind)])
        .add("target", unless_empty(action.target))
        .add("state", kPhaseNames[std::to_underlying(phase)]);
}

// Returns the progress of the step, or of its compensation once that has begun.
json::Object progress_of(Store& store, const Saga& saga, size_t step) {
    const Step& now = saga.run().steps[step];
    const bool is_timed = now.due_ms && now.phase != Phase::Claimed;
    const bool is_held = now.phase == Phase::Ready && now.error.empty();
    return json::Object()
        .add("failures", now.failures)
        .add("error", unless_empty(is_held ? saga.lane_of(step)->error : now.error))
        .add("due_ms",
             is_timed ? std::optional(now.due_ms - store.now() + store.wall_ms()) : std::nullopt);
}

// Those of the earlier steps that no other earlier step waits for.
json::Array steps_just_before(const Outline& outline, size_t step) {
    json::Array names;
    StepSet implied = 0;
    for (size_t other = 0; other < step; ++other)
        if (outline.steps[step].before & only(other)) implied |= outline.steps[other].before;
    for (size_t other = 0; other < step; ++other)
        if (outline.steps[step].before & ~implied & only(other))
            names.add(outline.steps[other].name);
    return names;
}

StepResult stored_result(Store& store, const Run& run, uint64_t step) {
    return store.get_as<StepResult>(key_of(Table::Result, run.serial, step)).value();
}

json::Object step_in(Store& store, const Saga& saga, size_t step) {
    const StepOutline& outline = saga.outline().steps[step];
    const Step& now = saga.run().steps[step];
    json::Object object;
    object.add("name", outline.name)
        .add("after", steps_just_before(saga.outline(), step))
        .merge(action_in(outline.action, now.compensates ? now.ended_as : now.phase));
    if (!now.compensates) object.merge(progress_of(store, saga, step));
    if (now.has_result) {
        const StepResult result = stored_result(store, saga.run(), step);
        if (result.status) object.add("status", result.status);
        if (result.form == StepResult::Form::Json)
            object.add("result", json::Raw{result.body.view()});
        else if (result.form == StepResult::Form::Bytes && saga.run().call.empty())
            object.add("result", json::Data{result.body.view()});
    }
    if (!outline.compensation) return object;
    json::Object other = action_in(*outline.compensation, now.compensates ? now.phase : Phase());
    if (now.compensates) other.merge(progress_of(store, saga, step));
    return std::move(object).add("compensation", other);
}

// JSON: the run with its input, its steps and its history.
// The request of a queued call is left out, since its headers may have credentials.
std::string describe(Store& store, const Saga& saga) {
    const Run& run = saga.run();
    json::Object object = summary_of(run);
    if (run.call.empty())
        object.add("input", json::Raw{store.get(key_of(Table::Input, run.serial))
                                          .value_or(Bytes::literal("null"))
                                          .view()});
    json::Array steps, history;
    for (size_t step = 0; step < run.steps.size(); ++step)
        steps.add(step_in(store, saga, step));
    for (const Event& event : run.history)
        history.add(json::Object()
                        .add("at_ms", run.started_wall_ms + event.after_ms)
                        .add("step", saga.outline().steps[event.step].name)
                        .add("compensation", event.compensates)
                        .add("event", kEventNames[std::to_underlying(event.what)])
                        .add("detail", unless_empty(event.detail)));
    return std::move(object).add("steps", steps).add("history", history).text();
}

// JSON: a page of runs. A page that a filter leaves short may still name a next one.
// With a name, the index by state is not used: its cursors would tell of the runs of other names.
std::string list_runs(Store& store, const Request& request) {
    const bool has_name = !request.name.empty();
    const uint64_t state = std::to_underlying(request.state.value_or(State::Running));
    const std::string prefix = has_name        ? key_of(Table::ByName, request.name)
                               : request.state ? key_of(Table::ByState, state)
                                               : key_of(Table::Run);
    std::string end = prefix;
    append_part(end, request.after ? request.after : UINT64_MAX);
    const size_t limit = has_name && request.state ? kListCountMax : request.count;
    const bool has_none = request.state && store.runs_in(*request.state) == 0;
    const auto found = store.range(prefix, end, has_none ? 0 : limit, kv::Direction::Down);
    json::Array runs;
    std::optional<std::string> next;
    size_t listed = 0, seen = 0;
    for (const kv::Pair& pair : found) {
        const Run& run = *store.run(number_at(pair.key.view(), prefix.size()));
        if (!request.state || run.state == request.state) {
            runs.add(summary_of(run));
            ++listed;
        }
        if (++seen < limit && listed < request.count) continue;
        next = hexadecimal(run.serial);
        break;
    }
    json::Object page = json::Object().add("runs", runs).add("next", next);
    if (has_name) return std::move(page).text();
    json::Object counts;
    for (size_t i = 0; i < std::size(kStateNames); ++i)
        counts.add(kStateNames[i], store.head.runs[i]);
    return std::move(page).add("counts", counts).text();
}

// As the reply of SERVICE.CALL, or nil while the queued call has not ended.
kv::Reply result_of(Store& store, const Run& run) {
    if (run.call.empty())
        return kv::Reply::error("ERR this run is no queued call; FLOW.SHOW returns its results");
    if (!run.has_ended()) return kv::Reply::nil();
    const Step& call = run.steps[0];
    if (!call.has_result)
        return kv::error_of(std::string("NORESULT the call ") +
                            (call.may_have_run ? "may have run: " : "has not run: ") + run.error);
    const StepResult result = stored_result(store, run, 0);
    if (result.form == StepResult::Form::TooLarge)
        return kv::error_of("NORESULT the service has answered with the status " +
                            std::to_string(result.status) +
                            ", and with more than the 1048576 bytes that are kept "
                            "(flow-data-bytes-max)");
    kv::Reply headers = kv::Reply::list(), reply = kv::Reply::list();
    for (const Bytes& text : result.headers)
        headers.items.push_back(kv::Reply::bulk(text));
    reply.items = {kv::Reply::number(static_cast<int64_t>(result.status)), std::move(headers),
                   kv::Reply::bulk(result.body)};
    return reply;
}

// The side of the store that workers and the leader's timer call (work.h).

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

// Does what at most so many timers are due for.
void run_timers(Store& store, size_t most) {
    for (const std::string& subject : store.due_subjects(most)) {
        if (subject[0] == static_cast<char>(Table::Lane))
            LaneRef(store, subject.substr(1, subject.size() - 2)).pause_until(0);
        else if (Run* run = store.run(number_at(subject, 1)))
            Saga(store, *run).on_timer(number_at(subject, 1 + sizeof(uint64_t)));
    }
}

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

// Returns false if one of the claims has ended. The command must then have no effect.
bool commit_work(Store& store, const Commit& commit) {
    for (const Claim& claim : commit.claims) {
        auto saga = Saga::of(store, claim);
        if (!saga || !saga->is_in(Phase::Claimed, claim)) return false;
        saga->report({claim});
    }
    return true;
}

using kv::Reply;
using Verb = Request::Verb;

// Starting a run also fires a few due timers, so that removing old runs keeps up with new ones.
constexpr size_t kTimersOfCall = 256, kTimersOfStart = 4;

constexpr std::string_view kNoRun =
    "NOTFOUND there is no run with this name and ID. A run that has ended is removed after the "
    "time that its definition keeps it";

Reply text_reply(std::string_view text) { return Reply::bulk(Bytes::copy(text)); }

Reply conflict(const Run& run, std::string_view why) {
    return kv::error_of(std::string("CONFLICT the run is ")
                            .append(kStateNames[std::to_underlying(run.state)])
                            .append(why));
}

// Serial numbers follow the commit time, so none is reused after a drop or a restore.
Reply start_run(Store& store, Request request) {
    if (request.verb != Verb::Start) return Reply::error(kv::kSyntaxError);
    if (const Run* old = request.id.empty() ? nullptr : store.run(request.name, request.id)) {
        if (old->fingerprint == request.fingerprint) return text_reply(old->id);
        return Reply::error("EXISTS a run with this ID has another input; choose another ID");
    }
    const auto digest = store.use_definition(request.definition);
    if (!digest) return kv::error_of(digest.error().context);
    const kv::Context& context = store.evaluation().context;
    uint64_t& serial = store.head.last_serial;
    serial = std::max(serial + 1, context.commit_time.value);
    while (request.id.empty() && store.run(request.name, hexadecimal(serial)))
        ++serial;
    Run& run = store.add({.serial = serial,
                          .name = std::move(request.name),
                          .id = request.id.empty() ? hexadecimal(serial) : std::move(request.id),
                          .owner = std::move(request.user),
                          .call = std::move(request.call),
                          .digest = *digest,
                          .fingerprint = request.fingerprint,
                          .nonce = context.random,
                          .started_wall_ms = store.wall_ms(),
                          .trace = std::move(request.trace)},
                         request.data);
    Reply reply = text_reply(run.id);
    Saga(store, run).start();
    run_timers(store, kTimersOfStart);
    return reply;
}

Reply signal_run(Saga& saga, const Request& request) {
    std::string known;
    for (size_t step = 0; step < saga.run().steps.size(); ++step) {
        const Action& action = saga.outline().steps[step].action;
        if (action.kind != Kind::Signal) continue;
        known.append(known.empty() ? "; it waits for: " : ", ").append(action.target);
        if (action.target != request.subject) continue;
        if (saga.run().steps[step].has_result) return Reply::number(0);
        if (saga.run().state != State::Running)
            return conflict(saga.run(), ", and no longer waits for this signal");
        saga.signal(step, request.data);
        return Reply::number(1);
    }
    return kv::error_of("ERR no step of this run waits for this signal" + known);
}

// The stuck steps are chosen first, since skipping one may begin the compensation of another.
Reply release_stuck(Saga& saga, const Request& request) {
    std::vector<size_t> stuck;
    for (size_t step = 0; step < saga.run().steps.size(); ++step)
        if (saga.run().steps[step].phase == Phase::Stuck &&
            (request.subject.empty() || request.subject == saga.outline().steps[step].name))
            stuck.push_back(step);
    if (stuck.empty())
        return conflict(saga.run(), request.subject.empty()
                                        ? ", so no compensation waits for an operator"
                                        : ", and has no stuck compensation of such a step");
    for (const size_t step : stuck)
        request.verb == Verb::Retry ? saga.retry(step, request.user.name)
                                    : saga.skip(step, request.user.name);
    return Reply::number(std::ssize(stuck));
}

Reply change_run(Store& store, Request request) {
    Run* run = store.run(request.name, request.id);
    if (!run) return request.verb == Verb::Delete ? Reply::number(0) : Reply::error(kNoRun);
    Saga saga(store, *run);
    switch (request.verb) {
        case Verb::Signal:
            return signal_run(saga, request);
        case Verb::Retry:
        case Verb::Skip:
            return release_stuck(saga, request);
        case Verb::Cancel:
            if (run->state == State::Completed)
                return conflict(*run, ", so it cannot be cancelled");
            if (run->state != State::Running) return Reply::number(0);
            saga.cancel(request.user.name);
            return Reply::number(1);
        case Verb::Delete:
            if (!run->has_ended())
                return conflict(*run, "; only a run that has ended can be deleted");
            saga.remove();
            return Reply::number(1);
        default:
            return Reply::error(kv::kSyntaxError);
    }
}

Reply read_runs(Store& store, const Request& request) {
    if (request.count > kListCountMax || request.state > State::Compensated)
        return Reply::error(kv::kSyntaxError);
    if (request.verb == Verb::List) return text_reply(list_runs(store, request));
    Run* run = store.run(request.name, request.id);
    if (!run) return Reply::error(kNoRun);
    if (request.verb == Verb::Result) return result_of(store, *run);
    if (request.verb == Verb::Wait && run->state < State::Stuck) return Reply::nil();
    return text_reply(describe(store, Saga(store, *run)));
}

Reply serve_worker(Store& store, Exchange exchange) {
    return Reply::bulk(members::encode(exchange_work(store, std::move(exchange)), 4096));
}

Reply commit_steps(Store& store, const Commit& commit) {
    return commit_work(store, commit) ? Reply::ok() : Reply::error(kStaleClaim);
}

Reply on_leaders_timer(kv::Run& evaluation) {
    if (evaluation.keys.size() != 1) return Reply::error(kv::kSyntaxError);
    Store store(evaluation);
    kv::end_lease(evaluation, kTimerLease);
    store.head.armed_ms = 0;
    if (store.has_turns()) kv::ring(evaluation, kWorkNotification);
    run_timers(store, kTimersOfCall);
    store.finish();
    return Reply::ok();
}

}  // namespace

}  // namespace asterias::flow

namespace asterias::kv {

Reply flow_timer(Run& run) { return flow::on_leaders_timer(run); }

#define ROWS_OF "facet/flow/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, flow::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
