#include "facet/flow/views.h"

#include "wire/json/writer.h"

namespace asterias::flow {
namespace {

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

}  // namespace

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

}  // namespace asterias::flow
