#include "sim/world/modes/counter_trials.h"

#include <algorithm>

namespace asterias::sim {
namespace {

constexpr std::string_view kTrialCounter = "counter";
constexpr size_t kReadsOfStep = 32;
constexpr Duration kExcusedAfter = seconds(3);

}  // namespace

void CounterTrial::note(Session* session, int64_t value, const execute::Evidence& evidence) {
    if (value > possible_)
        breach("the counter is " + std::to_string(value) + " after " + std::to_string(possible_) +
               " increments");
    if (!evidence.is_bounded) newest_ = std::max(newest_, value);
    if (!session) return;
    session->newest = std::max(session->newest, value);
    session->token.note({evidence.group, evidence.index});
}

void CounterTrial::increment(Session* session,
                             std::function<void(const execute::Evidence&)> acknowledged) {
    ++possible_;
    ask(any_running(), command(kv::Op::IncrBy, kTrialCounter, 1), {},
        [this, session, acknowledged = std::move(acknowledged), known = newest_](
            const execute::Outcome& outcome, Fate fate) {
            possible_ -= fate == Fate::Refused;
            if (fate != Fate::Done) return;
            const int64_t value = outcome.reply.integer;
            if (!acknowledged_.emplace(value, now()).second || value <= known)
                breach("an increment has answered " + std::to_string(value) +
                       ", which the counter had reached before");
            leader_ = outcome.evidence.leader;
            note(session, value, outcome.evidence);
            if (acknowledged) acknowledged(outcome.evidence);
        });
}

uint64_t CounterTrial::missed(int64_t value, Duration before) const {
    return std::count_if(acknowledged_.upper_bound(value), acknowledged_.end(),
                         [before](const auto& write) { return write.second < before; });
}

void CounterTrial::read(uint32_t machine, dial::Choice choice, Session* session) {
    execute::Wish wish{choice};
    if (session) wish.token = session->token;
    const uint32_t age_ms = choice.age_ms.value_or(choice.lag || session ? dial::kUsualAgeMs : 0);
    const auto judge = [this, machine, session, age_ms, lag = choice.lag.value_or(0), begun = now(),
                        known = newest_, own = session ? session->newest : 0](
                           const execute::Outcome& outcome, Fate fate) {
        if (fate != Fate::Done) return;
        const execute::Evidence& evidence = outcome.evidence;
        const int64_t value = number_in(outcome.reply);
        const auto accuse = [&](const std::string& text) {
            breach("a read through " + name_of(machine) + " at " + time_text(begun) + " saw " +
                   std::to_string(value) + ", with the age " + std::to_string(evidence.age_ms) +
                   " ms and the lag " + std::to_string(evidence.lag) + ", but " + text);
        };
        if (evidence.age_ms > age_ms || evidence.lag > lag) accuse("less was chosen");
        if (value < own) accuse("its token stands for " + std::to_string(own));
        if ((!evidence.is_bounded || age_ms == 0) && value < known)
            accuse("it is linearizable, and " + std::to_string(known) + " was known");
        const uint64_t lacking = missed(value, begun - milliseconds(evidence.age_ms));
        if (lacking > evidence.lag)
            accuse("it lacks " + std::to_string(lacking) + " writes of that age");
        if (age_ms > 0) count("bounded.reads");
        if (evidence.is_bounded) {
            const bool follows = evidence.leader != leader_;
            count(follows ? "bounded.by_follower" : "bounded.by_leader");
            count("bounded.stale", value < known);
            count("bounded.with_lag", lacking > 0);
        }
        note(session, value, evidence);
    };
    ask(machine, command(kv::Op::Get, kTrialCounter), std::move(wish), judge);
}

std::string CounterTrial::read_last() {
    const int64_t known = newest_;
    const auto last = read_all({command(kv::Op::Get, kTrialCounter)});
    if (!last) return "the counter cannot be read";
    const int64_t value = number_in(last->front());
    if (value < known || value > possible_)
        breach("the counter ends at " + std::to_string(value) + ", and not between " +
               std::to_string(known) + " and " + std::to_string(possible_));
    return {};
}

void BoundedTrial::step() {
    static constexpr uint32_t kAges[] = {10, 40, 100, 100, 300, 300, 1000, 3000};
    static constexpr uint32_t kLags[] = {1, 3, 20};
    const auto any_session = [this] { return &sessions_[prng_.below(sessions_.size())]; };
    increment(any_session(), {});
    const std::vector<uint32_t> machines = running();
    for (size_t i = 0; i < kReadsOfStep; ++i) {
        dial::Choice choice;
        if (prng_.chance(0.9)) choice.age_ms = kAges[prng_.below(std::size(kAges))];
        if (prng_.chance(0.4)) choice.lag = kLags[prng_.below(std::size(kLags))];
        read(machines[prng_.below(machines.size())], choice,
             prng_.chance(0.15) ? any_session() : nullptr);
    }
}

// ------------------------------------------------------------------------------- the mode sync

std::vector<uint32_t> SyncTrial::copies() const {
    const raft::Membership members = cluster_.committed(group_);
    std::vector<uint32_t> machines;
    for (uint32_t i = 0; i < cluster_.machines().size(); ++i)
        if (members.on(cluster_.node_of(i))) machines.push_back(i);
    return machines;
}

void SyncTrial::write() {
    std::map<uint32_t, uint64_t> down;  // with their boots
    for (const uint32_t machine : copies())
        if (!cluster_.process(machine)) down[machine] = cluster_.machines()[machine]->boots;
    increment(nullptr, [this, down, begun = now()](const execute::Evidence& evidence) {
        last_written_ = std::max(last_written_, begun);
        for (const uint32_t machine : copies()) {
            if (may_be_excused_ && machine == lost_) continue;
            const auto replica = replica_on(machine);
            const bool stayed_down =
                down.contains(machine) && down.at(machine) == cluster_.machines()[machine]->boots;
            if (stayed_down || (replica && replica->durable < evidence.index))
                breach("entry " + to_string(evidence.index) + " was acknowledged, and is not on " +
                       "the disk of " + name_of(machine));
        }
    });
}

void SyncTrial::excuse(std::vector<NodeId> nodes) {
    may_be_excused_ = true;
    order({.what = node::KeyspaceChange::What::Set, .excused = std::move(nodes)});
}

void SyncTrial::step() {
    if (loss_at_ == kNever) loss_at_ = now() + world_.duration / 2;
    write();
    read(any_running(), {}, nullptr);
    if (const auto all = copies(); !lost_ && now() >= loss_at_ && !all.empty()) {
        lost_ = all[prng_.below(all.size())];
        cluster_.say("operator: " + name_of(*lost_) + " is switched off");
        cluster_.switch_off(*lost_);
    }
    if (lost_ && now() >= loss_at_ + kExcusedAfter) excuse({cluster_.node_of(*lost_)});
}

std::string SyncTrial::conclude() {
    const auto goes_on = [this](const std::vector<NodeId>& excused, const char* failure) {
        return within(world_.liveness, [&, since = now()]() -> std::string {
            if (running().empty()) return failure;
            const auto keyspace = keyspace_on(any_running());
            if (keyspace && keyspace->settings.terms.excused != excused)
                excuse(excused);
            else if (last_written_ > since)
                return {};
            write();
            return failure;
        });
    };
    if (!lost_) return read_last();
    std::string missing = goes_on({cluster_.node_of(*lost_)}, "an excused copy still stops writes");
    if (missing.empty()) count("sync.went_on");
    cluster_.switch_on(*lost_);
    if (missing.empty()) missing = goes_on({}, "writes do not go on with all copies");
    return missing.empty() ? read_last() : missing;
}

}  // namespace asterias::sim
