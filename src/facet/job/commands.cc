// The calls that the leader of @jobs evaluates. A call that is refused changes nothing.
#include "core/collection/facet_store.h"
#include "core/store/arguments.h"
#include "core/store/lease.h"
#include "facet/job/dispatch.h"
#include "facet/job/life.h"
#include "facet/job/views.h"

namespace asterias::job {
namespace {

using Verb = Request::Verb;

constexpr size_t kCommandShownBytes = 200;
constexpr std::string_view kNoProgram =
    "NOTFOUND there is no program with this name. Of those that have ended, the last 256 are kept "
    "(job-ended-max)";

std::string shown_command(const std::vector<std::string>& words) {
    std::string text;
    for (const std::string& word : words) {
        const std::string_view quote = word.empty() || word.contains(' ') ? "'" : "";
        text.append(text.empty() ? "" : " ").append(quote).append(word).append(quote);
        if (text.size() > kCommandShownBytes) return text.substr(0, kCommandShownBytes) + "...";
    }
    return text;
}

// Each copy prefers the node that ran an earlier job of this name and has that job's files.
Program program_of(Store& store, const Request& request, const Program* earlier) {
    const Spec& spec = request.spec;
    Program program{
        .name = request.name,
        .token = spec.token,
        .user = request.user,
        .command = spec.demand.erases ? "(erases its directories)" : shown_command(spec.command),
        .demand = spec.demand,
        .log = {.is_followed = spec.is_followed},
        .created_ms = store.now()};
    if (request.verb == Verb::Cron)
        program.cron = {request.when, request.schedule, request.schedule.next_after(store.now())};
    else if (!spec.demand.on_every_node)
        for (uint64_t i = 0; i < spec.demand.copies; ++i) {
            const bool returns = spec.has_directory && earlier && i < earlier->copies.size();
            program.copies.push_back({.number = i + 1,
                                      .node = returns ? earlier->copies[i].node : 0,
                                      .since_ms = store.now()});
        }
    return program;
}

kv::Reply begin_program(Store& store, const Request& request) {
    Program* earlier = store.program(request.name);
    if (earlier && !request.spec.token.empty() && earlier->token == request.spec.token)
        return kv::Reply::ok();
    if (earlier && !earlier->has_ended())
        return kv::Reply::error(
            "EXISTS a program or cron entry with this name has not ended; kill it first, or choose "
            "another name");
    if (store.head.unfinished >= kProgramsMax)
        return kv::Reply::error(
            "ERR 1000 programs and cron entries have not ended (job-programs-max); wait for some, "
            "or kill them");
    if (const std::string why = why_never(store, request.spec.demand); !why.empty())
        return kv::error_of("ERR the program cannot run: " + why, errors::JobRefused);
    if (!store.exists()) kv::ring_all(store.run());
    Program made = program_of(store, request, earlier);
    if (earlier) store.forget(*earlier);
    made.serial = made.log.first = made.log.next = store.new_number();
    store.put_as(key_of(Table::Spec, made.serial), request.spec);
    advance(store, store.add(std::move(made)));
    return kv::Reply::ok();
}

void confirm_output(Store& store, Program& program, uint64_t cursor) {
    Log& log = program.log;
    if (cursor <= log.seen || cursor > log.next) return;
    log.seen = cursor;
    if (std::exchange(log.full_since_ms, 0) == 0) return;
    for (const Copy& copy : program.copies)
        if (copy.is_placed()) store.ring(notification_of_node(copy.node));
}

kv::Reply change_program(Store& store, const Request& request) {
    if (request.verb == Verb::Run) return begin_program(store, request);
    Program* program = store.program(request.name);
    if (!program) return kv::Reply::number(0);
    if (request.verb == Verb::Seen) {
        confirm_output(store, *program, request.cursor);
    } else if (request.verb == Verb::Kill) {
        if (program->has_ended()) return kv::Reply::number(0);
        kill(store, *program, request.is_at_once ? Stop::AtOnce : Stop::Gracefully);
        advance(store, *program);
        advance_waiting(store, Change::Room);
    } else {
        if (!program->has_ended())
            return kv::Reply::error("CONFLICT the program has not ended; kill it first");
        store.forget(*program);
    }
    return kv::Reply::number(1);
}

kv::Reply read_programs(Store& store, const Request& request) {
    if (request.verb == Verb::List)
        return kv::Reply::bulk(Bytes::copy(list_programs(store, request)));
    const Program* program = store.program(request.name);
    if (!program) return kv::Reply::error(kNoProgram);
    if (request.verb == Verb::Logs) return read_log(store, *program, request);
    return kv::Reply::bulk(Bytes::copy(describe(store, *program)));
}

// A node's report stores nothing before the first job exists, as a restore needs an empty keyspace.
kv::Reply serve_node(Store& store, const Exchange& exchange) {
    if (!store.exists()) return kv::Reply::bulk(members::encode(JobAssignments()));
    const auto orders = exchange_work(store, exchange);
    return orders ? kv::Reply::bulk(members::encode(*orders))
                  : kv::Reply::error("ERR a later exchange has come first");
}

kv::Reply on_lease_end(kv::Run& evaluation) {
    if (evaluation.keys.size() != 1) return kv::Reply::error(kv::kSyntaxError);
    const std::string_view lease = evaluation.c.values[0].view();
    Store store(evaluation);
    kv::end_lease(evaluation, lease);
    if (lease == kTimerLease)
        store.head.armed_ms = 0;
    else
        end_session(store, lease);
    advance_due(store);
    store.finish();
    return kv::Reply::ok();
}

}  // namespace
}  // namespace asterias::job

namespace asterias::kv {

Reply job_timer(Run& run) { return job::on_lease_end(run); }

#define ROWS_OF "facet/job/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, job::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
