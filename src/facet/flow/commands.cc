// The calls that the leader of @flows evaluates. A call that is refused changes nothing.
#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/flow/dispatch.h"
#include "facet/flow/views.h"

namespace asterias::flow {
namespace {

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
