#include "facet/job/views.h"

#include <ranges>

#include "facet/job/life.h"
#include "wire/json/writer.h"

namespace asterias::job {
namespace {

using kv::Reply;

constexpr size_t kPageBytesGoal = kMebibyte, kRecordsOfRead = 64;
constexpr uint64_t kQuickEndsOfTrouble = 3;

std::string_view state_of(const Copy& copy) {
    constexpr std::string_view kNames[] = {"waiting", "starting",  "starting",
                                           "running", "listening", "ended"};
    return copy.stop != Stop::No ? "stopping" : kNames[std::to_underlying(copy.phase)];
}

std::string_view state_of(const Program& program) {
    if (program.has_ended()) return "ended";
    if (program.is_killed) return "stopping";
    if (std::ranges::any_of(program.copies, &Copy::is_placed)) return "running";
    return program.cron ? "scheduled" : "waiting";
}

std::string last_end_of(const Copy& copy) {
    if (!copy.reason.empty() || !copy.exit_code) return copy.reason;
    return "its exit code was " + std::to_string(*copy.exit_code);
}

std::string reason_of(Store& store, const Program& program) {
    if (!program.refusal.empty()) return program.refusal;
    if (program.copies.empty() && !program.cron)
        return program.has_ended() ? "it was killed before it had started"
                                   : why_waiting(store, program.demand);
    for (const Copy& copy : program.copies) {
        if (copy.phase == Phase::Waiting && copy.due_ms == 0)
            return why_waiting(store, program.demand);
        if (program.has_ended() && !program.cron && copy.exit_code != 0) return copy.reason;
    }
    return {};
}

// Returns the first exit code that is not 0, or nullopt if that copy did not run to its end.
std::optional<uint64_t> exit_code_of(const Program& program) {
    if (!program.has_ended() || program.copies.empty() || program.cron) return std::nullopt;
    for (const Copy& copy : program.copies)
        if (copy.exit_code != 0) return copy.exit_code;
    return 0;
}

std::string trouble_of_cron(const Program& program, const Cron& cron) {
    const int64_t started_ms = program.copies.empty() ? 0 : program.copies.back().tick_ms;
    if (!cron.misses.empty() && cron.misses.back().last_ms > started_ms)
        return "has missed its last tick: " + cron.misses.back().reason;
    for (const Copy& copy : program.copies | std::views::reverse)
        if (copy.phase == Phase::Ended)
            return copy.exit_code == 0 ? "" : "has failed at its last tick: " + last_end_of(copy);
    return {};
}

// Returns a problem for an operator, worded to follow the job's name, or an empty string.
std::string trouble_of(Store& store, const Program& program) {
    if (program.has_ended() || program.is_killed) return {};
    if (program.cron) return trouble_of_cron(program, *program.cron);
    const auto is_long = [&](int64_t since_ms) { return store.now() - since_ms >= kSteadyMs; };
    if (program.copies.empty() && is_long(program.created_ms))
        return "waits: " + why_waiting(store, program.demand);
    for (const Copy& copy : program.copies) {
        if (copy.phase == Phase::Waiting && copy.due_ms == 0 && is_long(copy.since_ms))
            return "has a copy that waits: " + why_waiting(store, program.demand);
        if (copy.quick_ends >= kQuickEndsOfTrouble && !(copy.is_placed() && is_long(copy.since_ms)))
            return "ends again and again soon after its start: " + last_end_of(copy);
    }
    return {};
}

template <typename T>
std::optional<T> unless_empty(T value) {
    return value == T() ? std::nullopt : std::optional(std::move(value));
}

json::Object copy_object(const Copy& copy) {
    return json::Object()
        .add("copy", copy.number)
        .add("state", state_of(copy))
        .add("node", unless_empty(copy.phase == Phase::Waiting ? 0 : copy.node))
        .add("host", unless_empty(copy.is_placed() ? copy.host : ""))
        .add("ports", json::Array::of(copy.ports))
        .add("since_ms", copy.since_ms)
        .add("tick_ms", unless_empty(copy.tick_ms))
        .add("restarts", copy.restarts)
        .add("exit_code", copy.exit_code)
        .add("reason", unless_empty(copy.reason));
}

json::Object cron_object(const Cron& cron) {
    const auto miss_object = [](const Miss& miss) {
        return json::Object()
            .add("first_ms", miss.first_ms)
            .add("last_ms", miss.last_ms)
            .add("count", miss.count)
            .add("reason", miss.reason);
    };
    return json::Object()
        .add("schedule", cron.when)
        .add("next_ms", cron.next_ms)
        .add("missed", cron.missed)
        .add("misses", json::Array::of(cron.misses, miss_object));
}

json::Array node_objects(Store& store) {
    std::multimap<uint64_t, const Host*> by_node;
    for (const Host& host : store.hosts() | std::views::values)
        if (host.offer.runs_programs) by_node.emplace(host.node, &host);
    return json::Array::of(by_node | std::views::values, [](const Host* host) {
        return json::Object()
            .add("node", host->node)
            .add("host", host->offer.host)
            .add("state", !host->has_lease         ? "down"
                          : host->is_silent        ? "silent"
                          : host->offer.is_drained ? "drained"
                                                   : "up")
            .add("copies", host->holds.size())
            .add("copies_max", host->offer.copies)
            .add("used_bytes", host->used_bytes())
            .add("memory_bytes", host->offer.memory_bytes);
    });
}

}  // namespace

std::string describe(Store& store, const Program& program) {
    return json::Object()
        .add("name", program.name)
        .add("state", state_of(program))
        .add("command", program.command)
        .add("user", program.user)
        .add("restart", program.demand.restarts)
        .add("memory_bytes", program.demand.memory_bytes)
        .add("created_ms", program.created_ms)
        .add("ended_ms", unless_empty(program.ended_ms))
        .add("exit_code", exit_code_of(program))
        .add("refused", !program.refusal.empty())
        .add("reason", unless_empty(reason_of(store, program)))
        .add("trouble", unless_empty(trouble_of(store, program)))
        .add("cron", program.cron.transform(cron_object))
        .add("copies", json::Array::of(program.copies, copy_object))
        .text();
}

std::string list_programs(Store& store, const Request& request) {
    json::Array programs;
    std::optional<std::string> next;
    std::string last = request.after;
    uint64_t count = 0;
    const std::string prefix = key_of(Table::Program, request.name);
    for (bool has_more = true; has_more && !next;) {
        const std::string from = std::max(prefix, key_of(Table::Program, last) + '\0');
        const auto found = store.with_prefix(prefix, kRecordsOfRead, from);
        has_more = found.size() == kRecordsOfRead;
        for (const kv::Pair& pair : found) {
            if (count == request.count || programs.text().size() >= kPageBytesGoal) {
                next = last;
                break;
            }
            const Program program = members::decode<Program>(pair.value).value();
            last = program.name;
            if (program.has_ended() && !request.with_ended) continue;
            if (request.only_troubled && trouble_of(store, program).empty()) continue;
            programs.add(json::Raw{describe(store, program)});
            ++count;
        }
    }
    json::Object page;
    page.add("programs", programs).add("next", next).add("nodes", node_objects(store));
    // Only `asterias why` asks for the troubled jobs. It also reports the use of job-programs-max.
    if (request.only_troubled) page.add("unfinished", store.head.unfinished);
    return page.text();
}

Reply read_log(Store& store, const Program& program, const Request& request) {
    const Log& log = program.log;
    const uint64_t from = std::clamp(request.cursor, log.first, log.next);
    if (from == log.next && request.wait_ms && !program.has_ended()) return Reply::nil();
    Reply pieces = Reply::list();
    for (const kv::Pair& pair :
         store.range(key_of(Table::Log, program.serial, from),
                     key_of(Table::Log, program.serial, log.next), log.next - from)) {
        const Piece piece = members::decode<Piece>(pair.value).value();
        pieces.items.push_back(Reply::array(Reply::number(static_cast<int64_t>(piece.copy)),
                                            Reply::number(piece.is_error ? 2 : 1),
                                            Reply::bulk(piece.bytes)));
    }
    return Reply::array(Reply::bulk(Bytes::copy(std::to_string(log.next))),
                        Reply::number(std::max(request.cursor, program.serial) < log.first),
                        Reply::number(program.has_ended()), std::move(pieces));
}

}  // namespace asterias::job
