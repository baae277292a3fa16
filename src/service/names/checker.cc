#include "service/names/checker.h"

#include "base/mutant.h"
#include "facet/names/requests.h"
#include "service/names/probe.h"

namespace asterias::names {
namespace {

constexpr size_t kEnrolledPerTick = 2048, kStartedPerTick = 32;
constexpr Duration kCheckAgain = milliseconds(200), kReportTime = seconds(5);
constexpr Duration kStallLeast = milliseconds(250);

}  // namespace

Checker::Checker(const Parts& parts, const SharedCopy& copy)
    : parts_(parts),
      copy_(copy),
      alarm_(parts.shard, [this] { tick(); }),
      checks_(parts.registry.counter("asterias_names_checks_total",
                                     "Health checks that this node has run.")),
      failures_(parts.registry.counter("asterias_names_check_failures_total",
                                       "Health checks of this node that have failed.")),
      changes_(parts.registry.counter("asterias_names_health_changes_total",
                                      "Changes of health that this node has recorded.")) {}

void Checker::lead(GroupId group, Term term) {
    if (is_closed_) return;
    if (group != group_ || term != term_) {
        resign();
        group_ = group;
        term_ = term;
        if (!MUTANT(names_new_leader_checks_nothing)) enrolled_.emplace();
    }
    if (!std::exchange(is_active_, true)) wake_at(now());
}

void Checker::pause() {
    is_active_ = false;
    alarm_.cancel();
}

void Checker::resign() {
    pause();
    term_ = {};
    enrolled_.reset();
    planned_.clear();
    queues_ = {};
}

void Checker::close() {
    resign();
    is_closed_ = true;
}

void Checker::take(const Directory::Change& change) {
    if (!term_) return;
    const auto& [before, after] = change;
    const bool is_same =
        before && after && before->address == after->address && before->check == after->check;
    if (is_same && after->health != Health::Unchecked) return;
    const auto known = planned_.find(change.either().id);
    if (known != planned_.end() && known->second.is_running) return;  // conclude() sees the change
    forget(change.either().id);
    if (after && after->check.kind != Check::Kind::None) plan(*after, now());
}

void Checker::forget(const std::string& id) {
    if (const auto known = planned_.extract(id))
        queues_[known.mapped().is_failing].erase({known.mapped().due, id});
}

void Checker::plan(const Instance& one, Instant due) {
    Planned& planned = planned_[one.id];
    queues_[planned.is_failing].erase({planned.due, one.id});
    planned.due = due;
    planned.is_failing = one.health == Health::Failing;
    queues_[planned.is_failing].emplace(due, one.id);
    wake_at(due);
}

void Checker::wake_at(Instant when) {
    if (!is_active_ || (alarm_.is_set() && alarm_at_ <= when)) return;
    alarm_at_ = when;
    alarm_.set(std::max<Duration>(when - now(), microseconds(1)));
}

void Checker::enrol_some() {
    const Instances& all = copy_.own().directory.instances();
    auto at = all.upper_bound(*enrolled_);
    for (size_t i = 0; i < kEnrolledPerTick && at != all.end(); ++i, ++at) {
        const Instance& one = **at;
        if (one.check.kind != Check::Kind::None && !planned_.contains(one.id)) plan(one, now());
        enrolled_ = one.id;
    }
    at == all.end() ? enrolled_.reset() : wake_at(now());
}

bool Checker::may_start(bool is_failing) const {
    const size_t most = std::max<size_t>(parts_.checks_running_max, 2);
    return !queues_[is_failing].empty() && running_[0] + running_[1] < most &&
           (!is_failing || running_[1] < most / 2);
}

void Checker::tick() {
    if (enrolled_) enrol_some();
    for (const bool is_failing : {false, true}) {
        Queue& queue = queues_[is_failing];
        for (size_t i = 0;
             i < kStartedPerTick && may_start(is_failing) && queue.begin()->first <= now(); ++i) {
            const std::string id = queue.extract(queue.begin()).value().second;
            planned_.at(id).is_running = true;
            ++running_[is_failing];
            parts_.scope.spawn("names.check", run(copy_.own().directory.instance(id), is_failing));
        }
        if (may_start(is_failing)) wake_at(queue.begin()->first);
    }
}

port::Task<> Checker::run(InstancePtr checked, bool is_failing) {
    const Instant began = now();
    const std::pair lead(group_, term_);
    Result<std::string> verdict = std::string(kNotAllowed);
    if (copy_.own().check_networks.allows(checked->address))
        verdict = co_await probe(parts_.shard, checked, is_closed_);
    --running_[is_failing];
    if (lead == std::pair(group_, term_)) conclude(*checked, verdict, began);
    wake_at(now());
}

void Checker::conclude(const Instance& checked, const Result<std::string>& verdict, Instant began) {
    const InstancePtr one = copy_.own().directory.instance(checked.id);
    if (!one || one->address != checked.address || one->check != checked.check) {
        forget(checked.id);
        if (one && one->check.kind != Check::Kind::None) plan(*one, now());
        return;
    }
    Planned& planned = planned_[one->id];
    planned.is_running = false;
    const Check& check = one->check;
    // A timeout that is noticed late shows that this node stood still, and not the instance.
    const bool has_stalled = now() - began > milliseconds(check.timeout_ms) + kStallLeast;
    if (!verdict || (!verdict->empty() && has_stalled)) return plan(*one, now() + kCheckAgain);
    checks_.add();
    failures_.add(!verdict->empty());
    planned.failures = verdict->empty() ? 0 : std::min(planned.failures + 1, check.failures);
    plan(*one, std::max(now(), began + milliseconds(check.every_ms)));
    if (verdict->empty() ? !one->is_healthy()
                         : one->health != Health::Failing &&
                               (planned.failures == check.failures || !one->is_healthy()))
        report(*one, *verdict);
}

void Checker::report(const Instance& checked, const std::string& reason) {
    kv::Command command = command_of(
        Call::Report, {Bytes::copy(checked.id), Bytes::copy(std::to_string(checked.revision)),
                       Bytes::copy(reason)});
    parts_.ask(group_, {.command = std::move(command), .remaining = kReportTime, .stream = {}},
               [this, id = checked.id](const execute::Outcome& outcome) {
                   if (outcome.reply.integer == 1) return changes_.add();
                   const auto known = planned_.find(id);
                   if (known == planned_.end() || known->second.is_running) return;
                   plan(*copy_.own().directory.instance(id),
                        std::min(known->second.due, now() + kCheckAgain));
               });
}

Duration Checker::delay() const {
    return queues_[0].empty() ? Duration()
                              : std::max(Duration(), now() - queues_[0].begin()->first);
}

}  // namespace asterias::names
