#include "facet/job/dispatch.h"

#include <ranges>

#include "base/check.h"
#include "base/mutant.h"
#include "core/store/lease.h"
#include "facet/job/life.h"

namespace asterias::job {
namespace {

constexpr size_t kSpecsBytesGoal = kMebibyte;

// Each renewal is a new lease, so that the end of an earlier one cannot end the session.
std::string lease_of(const Host& host) {
    return std::to_string(host.session) + "." + std::to_string(host.sequence);
}

std::pair<Program&, Copy&> holder_of(Store& store, const Hold& hold) {
    Program* program = store.program(hold.name);
    CHECK(program, "a hold belongs to a program");
    const auto copy = std::ranges::find(program->copies, hold.ticket, &Copy::ticket);
    CHECK(copy != program->copies.end(), "a hold belongs to a copy");
    return {*program, *copy};
}

// Returns false if a follower has not seen what would have to go.
bool make_room_in_log(Store& store, Program& program, uint64_t bytes) {
    Log& log = program.log;
    while (log.bytes + bytes > kLogBytesMax && log.first < log.next) {
        if (log.is_followed && log.first >= log.seen) {
            if (log.full_since_ms == 0) log.full_since_ms = store.now();
            if (store.now() - log.full_since_ms < 1000 * kFollowerSecondsMax) return false;
            log.is_followed = false;
        }
        const std::string key = key_of(Table::Log, program.serial, log.first++);
        log.bytes -= store.get_as<Piece>(key).value().bytes.size() + kBytesOfPiece;
        store.remove(key);
    }
    return true;
}

// Returns true if the log has all output of the report.
bool take_output(Store& store, Program& program, Copy& copy, const Report& report) {
    uint64_t end = report.offset;
    copy.output_bytes = std::max(copy.output_bytes, end);
    for (const Piece& piece : report.output) {
        end += piece.bytes.size();
        if (end <= copy.output_bytes) continue;
        const Bytes fresh = piece.bytes.suffix(piece.bytes.size() - (end - copy.output_bytes));
        if (!make_room_in_log(store, program, fresh.size() + kBytesOfPiece)) return false;
        store.put_as(key_of(Table::Log, program.serial, program.log.next++),
                     Piece{piece.is_error, fresh, copy.number});
        program.log.bytes += fresh.size() + kBytesOfPiece;
        copy.output_bytes = end;
        store.ring(notification_of_program(program.name));
    }
    return true;
}

void take_report(Store& store, Program& program, Copy& copy, const Report& report) {
    if (copy.phase == Phase::Assigned) {  // as after a restore
        copy.phase = Phase::Claimed;
        copy.due_ms = 0;
    }
    if (take_output(store, program, copy, report) && report.phase == Phase::Ended)
        return end_copy(store, program, copy, report.exit_code,
                        report.reason.substr(0, kReasonBytesMost));
    copy.ports = report.ports;
    copy.phase = std::clamp(report.phase, Phase::Claimed, Phase::Listening);
    if (report.phase == Phase::Ended) copy.phase = Phase::Running;
}

// A copy that restarts leaves a drained node once another one has room for it.
bool should_move(Store& store, const Host& host, const Program& program, const Copy& copy) {
    return host.offer.is_drained && program.demand.restarts && copy.stop == Stop::No &&
           (program.demand.on_every_node || choose_host(store, program, copy));
}

// Returns true if room has become free.
bool take_reports(Store& store, Host& host, const Exchange& exchange) {
    const std::vector<Hold> holds = host.holds;
    std::set<std::string> changed;
    for (const Hold& hold : holds) {
        auto [program, copy] = holder_of(store, hold);
        const auto report = std::ranges::find(exchange.reports, hold.ticket, &Report::ticket);
        if (report != exchange.reports.end()) {
            take_report(store, program, copy, *report);
        } else if (copy.phase > Phase::Claimed) {
            end_copy(store, program, copy, {}, "its node no longer knows it, as after a restore");
        } else if (copy.stop != Stop::No) {
            end_copy(store, program, copy, {}, "it was killed before it had started");
        } else if (exchange.is_leaving) {
            copy.phase = Phase::Assigned;  // the reply with its order was lost
            end_copy(store, program, copy, {}, {});
        }
        if (!copy.is_placed())
            changed.insert(program.name);
        else if (copy.phase >= Phase::Claimed && should_move(store, host, program, copy))
            copy.stop = Stop::Gracefully;
    }
    for (const std::string& name : changed)
        advance(store, *store.program(name));
    return !changed.empty();
}

JobAssignments give_orders(Store& store, const Host& host, const Exchange& exchange) {
    JobAssignments given{.missed_ticks = store.head.missed_ticks};
    std::set<std::string> claimed;
    size_t bytes = 0;
    for (const Hold& hold : host.holds) {
        auto [program, copy] = holder_of(store, hold);
        Order order{hold.ticket, copy.stop, copy.output_bytes};
        if (std::ranges::find(exchange.reports, hold.ticket, &Report::ticket) ==
            exchange.reports.end()) {
            given.has_more |= bytes >= kSpecsBytesGoal;
            if (given.has_more) continue;
            order.name = program.name;
            order.copy = copy.number;
            order.tick_ms = copy.tick_ms;
            order.spec = store.get(key_of(Table::Spec, program.serial)).value();
            bytes += order.spec.size();
            copy.phase = Phase::Claimed;
            copy.due_ms = 0;
            copy.since_ms = store.now();
            claimed.insert(program.name);
        }
        given.orders.push_back(std::move(order));
    }
    for (const std::string& name : claimed)
        advance(store, *store.program(name));
    return given;
}

// Only the last session of a member stays without a lease.
void drop_old_hosts(Store& store, uint64_t kept_session) {
    auto& hosts = store.hosts();
    for (auto at = hosts.begin(); at != hosts.end();) {
        const Host& host = at->second;
        const bool is_old =
            !host.has_lease && host.session != kept_session &&
            (std::ranges::count(store.head.members, host.node) == 0 ||
             std::ranges::count(hosts | std::views::values, host.node, &Host::node) > 1);
        at = is_old ? hosts.erase(at) : std::next(at);
    }
}

void renew(Store& store, Host& host, const Exchange& exchange) {
    if (host.has_lease) kv::end_lease(store.run(), lease_of(host));
    host.sequence = exchange.sequence;
    host.has_lease = host.offer.runs_programs && !(exchange.is_leaving && host.holds.empty());
    if (host.has_lease) kv::begin_lease(store.run(), lease_of(host), host.offer.lease_ms);
}

}  // namespace

std::optional<JobAssignments> exchange_work(Store& store, const Exchange& exchange) {
    auto& hosts = store.hosts();
    // A node that is new to the store may have run for long.
    const bool has_restarted =
        !hosts.contains(exchange.session) &&
        std::ranges::count(hosts | std::views::values, exchange.node, &Host::node) > 0;
    if (!hosts.contains(exchange.session))
        for (Host& earlier : hosts | std::views::values)
            earlier.is_silent |= earlier.node == exchange.node;
    Host& host = hosts.try_emplace(exchange.session, exchange.session, exchange.node).first->second;
    if (exchange.sequence <= host.sequence) return std::nullopt;
    const bool is_changed = !host.has_lease || host.is_silent != exchange.is_leaving ||
                            host.offer != exchange.offer || store.head.members != exchange.members;
    host.offer = exchange.offer;
    host.is_silent = exchange.is_leaving;
    store.head.members = exchange.members;
    if (is_changed) drop_old_hosts(store, host.session);
    const bool has_freed = take_reports(store, host, exchange);
    renew(store, host, exchange);
    if (has_restarted) tick_at_start(store, host);
    if (is_changed || has_freed) advance_waiting(store, is_changed ? Change::Nodes : Change::Room);
    JobAssignments given = give_orders(store, host, exchange);
    advance_due(store);
    return given;
}

void end_session(Store& store, std::string_view lease) {
    const auto hosts = store.hosts() | std::views::values;
    const auto found = std::ranges::find(hosts, lease, lease_of);
    if (found == hosts.end()) return;
    Host& host = *found;
    host.has_lease = false;
    std::set<std::string> changed;
    for (const Hold& hold : std::vector(host.holds)) {
        auto [program, copy] = holder_of(store, hold);
        if (MUTANT(job_lost_copy_starts_again)) copy.phase = Phase::Assigned;
        end_copy(store, program, copy, {},
                 "node " + std::to_string(host.node) + " was lost while it had the copy");
        changed.insert(program.name);
    }
    drop_old_hosts(store, 0);
    for (const std::string& name : changed)
        advance(store, *store.program(name));
    advance_waiting(store, Change::Nodes);
}

}  // namespace asterias::job
