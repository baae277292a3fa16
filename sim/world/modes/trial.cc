#include "sim/world/modes/trial.h"

#include <algorithm>
#include <charconv>

#include "base/check.h"
#include "core/store/calls.h"
#include "sim/world/files/file_trial.h"
#include "sim/world/modes/ap_trial.h"
#include "sim/world/modes/async_trial.h"
#include "sim/world/modes/counter_trials.h"
#include "wire/errors/kinds.h"

namespace asterias::sim {
namespace {

constexpr size_t kTrialBreachesMax = 8;
constexpr uint64_t kTrialStreams = uint64_t{1} << 60;  // above the stream ids of connections

}  // namespace

std::unique_ptr<Trial> Trial::make(Cluster& cluster, const WorldSpec& world) {
    if (world.trial == "ap" || world.trial == "ap_connected")
        return std::make_unique<ApTrial>(cluster, world);
    if (world.trial == "bounded") return std::make_unique<BoundedTrial>(cluster, world);
    if (world.trial == "sync") return std::make_unique<SyncTrial>(cluster, world);
    if (world.trial == "async") return std::make_unique<AsyncTrial>(cluster, world);
    if (world.trial == "files") return std::make_unique<FileTrial>(cluster, world);
    return nullptr;
}

Trial::Trial(Cluster& cluster, WorldSpec world, Duration pace)
    : cluster_(cluster), world_(std::move(world)), prng_(cluster.prng().split()), pace_(pace) {}

bool Trial::is_founded() {
    for (const uint32_t machine : cluster_.founders()) {
        const auto keyspace = keyspace_on(machine);
        if (!keyspace) order(creation());
        if (!keyspace || keyspace->state != catalogue::State::Serving) return false;
        group_ = keyspace->group();
    }
    return true;
}

void Trial::tick() {
    if (is_stopped_) return;
    if (!running().empty()) step();
    World& world = cluster_.world();
    world.call_at(world.now() + pace_ / 2 + pace_ * static_cast<int64_t>(prng_.below(100)) / 100,
                  [this] { tick(); });
}

std::string Trial::finish() {
    std::string missing = conclude();
    return missing.empty() ? within(world_.liveness, [this] { return unanswered(); }) : missing;
}

std::string Trial::unanswered() const {
    for (const uint32_t machine : running())
        if (const auto open = open_.find({machine, cluster_.machines()[machine]->boots});
            open != open_.end() && open->second > 0)
            return name_of(machine) + " has never answered " + std::to_string(open->second) +
                   " commands";
    return {};
}

void Trial::add_stats(SeedStats& stats) const {
    stats.operations += done_;
    stats.failed += refused_;
    stats.unknown += asked_ - done_ - refused_;
    for (const auto& [site, hits] : sites_)
        if (hits > 0) stats.sites[std::string(site)] += hits;
}

kv::Command Trial::command(kv::Op op, std::string_view key, int64_t number) {
    return {.op = op, .number = number, .keys = {Bytes::copy(std::string(kKeyspace) + ":" += key)}};
}

kv::Command Trial::call(std::string_view name, std::string_view key,
                        const std::vector<std::string>& words) {
    kv::Command made = command(kv::Op::Call, key);
    while (!kv::find_call(made.number) || kv::find_call(made.number)->name != name) {
        ++made.number;
        CHECK(made.number < kv::kCallNumbersMax, "a trial calls only commands that exist");
    }
    for (const std::string& word : words)
        made.values.push_back(Bytes::copy(word));
    return made;
}

int64_t Trial::number_in(const kv::Reply& reply) {
    int64_t number = reply.integer;
    const std::string_view text = reply.text.view();
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

std::string Trial::time_text(Duration time) {
    return std::to_string(time / milliseconds(1)) + " ms";
}

std::vector<uint32_t> Trial::running() const {
    std::vector<uint32_t> machines;
    for (uint32_t i = 0; i < cluster_.machines().size(); ++i)
        if (cluster_.ready({i})) machines.push_back(i);
    return machines;
}

uint32_t Trial::any_running() {
    const std::vector<uint32_t> machines = running();
    return machines[prng_.below(machines.size())];
}

void Trial::ask(uint32_t machine, kv::Command command, std::optional<execute::Wish> wish,
                Answered answered) {
    execute::Request request{.command = std::move(command),
                             .demand = {.may_be_stale = true},
                             .stream = execute::StreamId(kTrialStreams + ++asked_)};
    if (wish) request.demand.wish = std::make_shared<const execute::Wish>(std::move(*wish));
    uint64_t* open = &open_[{machine, cluster_.machines()[machine]->boots}];
    ++*open;
    cluster_.process(machine)->execute(
        std::move(request),
        [this, open, machine, answered = std::move(answered)](execute::Outcome outcome) {
            const std::string_view text = outcome.reply.text.view();
            const Fate fate = outcome.reply.kind != kv::Reply::Kind::Error || is_result(text)
                                  ? Fate::Done
                              : errors::is(text, errors::Unknown) ? Fate::Unknown
                                                                  : Fate::Refused;
            if (fate == Fate::Refused && !errors::is_passing(text))
                breach(name_of(machine) + " has answered " + std::string(text));
            --*open;
            done_ += fate == Fate::Done;
            refused_ += fate == Fate::Refused;
            answered(outcome, fate);
        });
}

std::optional<std::vector<kv::Reply>> Trial::read_all(const std::vector<kv::Command>& reads) {
    const auto replies = std::make_shared<std::map<size_t, kv::Reply>>();
    Duration next_round{};
    const auto missing = [&] {
        if (replies->size() == reads.size()) return "";
        if (now() < next_round || running().empty()) return "a reply";
        next_round = now() + seconds(1);
        for (size_t i = 0; i < reads.size(); ++i)
            if (!replies->contains(i))
                ask(any_running(), reads[i], {}, [replies, i](const auto& outcome, Fate fate) {
                    // A node unaware that a network split has ended may ask only fallback replicas.
                    const execute::Evidence& evidence = outcome.evidence;
                    const bool is_sloppy = evidence.mode == dial::Mode::Ap && !evidence.is_strict;
                    if (fate == Fate::Done && !is_sloppy) replies->emplace(i, outcome.reply);
                });
        return "a reply";
    };
    if (!within(world_.liveness, missing).empty()) return std::nullopt;
    std::vector<kv::Reply> all;
    all.reserve(reads.size());
    for (const auto& [at, reply] : *replies)
        all.push_back(reply);
    return all;
}

void Trial::order(node::KeyspaceChange change) {
    if (now() < next_order_ || running().empty()) return;
    next_order_ = now() + seconds(1);
    change.name = kKeyspace;
    cluster_.process(any_running())
        ->order_keyspace(change, [&cluster = cluster_](const std::string& fate) {
            cluster.say("operator: keyspace " + std::string(kKeyspace) + ": " + fate);
        });
}

std::string Trial::within(Duration bound, const std::function<std::string()>& missing,
                          Duration pace) {
    for (const Duration end = now() + bound;; cluster_.world().run_for(pace))
        if (std::string text = missing(); text.empty() || now() >= end) return text;
}

std::shared_ptr<const catalogue::Keyspace> Trial::keyspace_on(uint32_t machine) const {
    if (!cluster_.ready({machine})) return nullptr;
    const auto known = cluster_.process(machine)->whole_catalogue();
    const catalogue::Keyspace* keyspace = known ? known->find(kKeyspace) : nullptr;
    if (!keyspace) return nullptr;
    return {known, keyspace};
}

std::optional<ReplicaView> Trial::replica_on(uint32_t machine) const {
    if (!cluster_.ready({machine})) return std::nullopt;
    for (ReplicaView& replica : cluster_.process(machine)->replicas())
        if (replica.group == group_) return std::move(replica);
    return std::nullopt;
}

const std::string& Trial::name_of(uint32_t machine) const {
    return cluster_.machines()[machine]->name;
}

void Trial::breach(std::string text) {
    if (breaches_.size() >= kTrialBreachesMax) return;
    cluster_.tell("BREACH " + text);
    breaches_.push_back(std::move(text));
}

}  // namespace asterias::sim
