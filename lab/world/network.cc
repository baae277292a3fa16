#include "lab/world/network.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdio>

#include "base/ascii.h"
#include "runtime/sim/world.h"
#include "wire/text.h"

namespace asterias::lab {
namespace {

constexpr double kShareMax = 0.9;

struct FaultName {
    std::string_view name, synonym;
    double Faults::* share;
};
constexpr FaultName kFaults[] = {
    {"crash", "kill", &Faults::crash},        {"cut", "partition", &Faults::cut},
    {"churn", "restart", &Faults::churn},     {"loss", "drop", &Faults::loss},
    {"duplicate", "dup", &Faults::duplicate}, {"reorder", "delay", &Faults::reorder},
};

std::vector<std::string> words_of(std::string_view text) {
    return wire::split_words(lower_case(text), ", /");
}

Result<double> parse_share(const std::string& name, std::string_view text) {
    double share = -1;
    const std::string_view unit(std::from_chars(text.begin(), text.end(), share).ptr, text.end());
    if (unit == "%") share /= 100;
    if ((unit.empty() || unit == "%") && share >= 0 && share <= kShareMax) return share;
    return fail(Errc::InvalidArgument,
                "--faults " + name + " takes a share from 0% to 90%, such as " + name + "=30% or " +
                    name + "=0.3, not '" + std::string(text) + "'");
}

std::string names_of(const peer::Members& members) {
    constexpr size_t kNamed = 6;
    if (members.size() > kNamed) return std::to_string(members.size()) + " members";
    std::vector<std::string> names;
    for (const NodeId member : members)
        names.push_back(name_of(member));
    return joined(names);
}

// Mostly a little, and now and then longer than the timeouts of a protocol.
Duration extra_delay(Prng& prng) {
    return milliseconds(prng.between(1, prng.chance(0.1) ? 1000 : 100));
}

}  // namespace

Result<Faults> parse_faults(std::string_view text, std::string_view allowed) {
    Faults faults;
    for (const std::string& word : words_of(text)) {
        const std::string name = word.substr(0, word.find_first_of("=:"));
        bool known = word == "none";
        for (const FaultName& fault : kFaults) {
            if (!allowed.contains(fault.name)) continue;
            if (name != fault.name && name != fault.synonym && name != "all") continue;
            faults.*fault.share = name == word
                                      ? kUsualFaults.*fault.share
                                      : TRY(parse_share(name, word.substr(name.size() + 1)));
            known = true;
        }
        if (known) continue;
        if (allowed.empty())
            return fail(Errc::InvalidArgument,
                        "this experiment takes no faults; leave out --faults");
        return fail(Errc::InvalidArgument, "this experiment has no fault '" + word +
                                               "'; it takes " + std::string(allowed) +
                                               ", all or none");
    }
    return faults;
}

std::string describe(const Faults& faults) {
    std::vector<std::string> words;
    for (const FaultName& fault : kFaults) {
        const double share = faults.*fault.share;
        char percent[32] = "";
        if (share != kUsualFaults.*fault.share)
            std::snprintf(percent, sizeof percent, "=%g%%", 100 * share);
        if (share > 0) words.push_back(std::string(fault.name) + percent);
    }
    return words.empty() ? "none" : joined(words, ",");
}

Result<uint64_t> parse_count(std::string_view option, std::string_view text) {
    std::string digits = lower_case(text);
    if (digits.size() > 1 && digits.ends_with('k')) digits.replace(digits.size() - 1, 1, ",000");
    for (size_t tail = 4; tail < digits.size(); tail += 3)
        if (std::string_view(",_ ").contains(digits[digits.size() - tail]))
            digits.erase(digits.size() - tail, 1);
    if (const auto count = to_number(digits)) return *count;
    return fail(Errc::InvalidArgument, std::string(option) +
                                           " takes a whole number, such as 5 or 10000, not '" +
                                           std::string(text) + "'");
}

Result<Quorums> parse_quorums(std::string_view text, size_t members) {
    std::vector<uint32_t> numbers;
    for (const std::string& word : words_of(text)) {
        const uint64_t number = parse_count("", word).value_or(0);
        numbers.push_back(number <= members ? static_cast<uint32_t>(number) : 0);
    }
    if (numbers.size() == 3 && std::ranges::min(numbers) > 0 &&
        std::ranges::max(numbers) == numbers[0])
        return Quorums{numbers[0], numbers[1], numbers[2]};
    return fail(Errc::InvalidArgument,
                "--quorum takes N,R,W such as 3,2,2, with R and W from 1 to N, and N at most the " +
                    std::to_string(members) + " members, not '" + std::string(text) + "'");
}

Network::Network(Lab& lab, std::string title, size_t members)
    : lab_(lab),
      title_(std::move(title)),
      world_(std::make_unique<sim::World>(lab.settings.seed)),
      prng_(world_->split_prng()),
      down_(members + 1),
      cut_off_(members + 1) {
    for (uint64_t number = 1; number <= members; ++number)
        members_.emplace_back(number);
    if (lab.settings.record) recording_.emplace(title_, members);
}

Network::~Network() {
    world_->trace("earlier runs", lab_.report.hash);
    lab_.report.hash = world_->trace_hash();
    if (recording_) lab_.report.recordings.push_back(std::move(*recording_));
}

bool Network::reaches(NodeId from, NodeId to) const {
    return up(to) && cut_off_[from.value] == cut_off_[to.value];
}

peer::Members Network::reached_by(NodeId member) const {
    peer::Members reached = members_;
    std::erase_if(reached, [&](NodeId other) { return !reaches(member, other); });
    return reached;
}

peer::Members Network::living() const {
    peer::Members living = members_;
    std::erase_if(living, [this](NodeId member) { return !up(member); });
    return living;
}

peer::Members Network::draw(double share, NodeId spared) {
    if (share == 0) return {};
    peer::Members drawn = living();
    std::erase(drawn, spared);
    prng_.shuffle(drawn);
    const auto count = static_cast<size_t>(share * static_cast<double>(members_.size()) + 1e-6);
    drawn.resize(std::min(drawn.size(), std::max<size_t>(count, 1)));
    return drawn;
}

Duration Network::now() const { return world_->now().time_since_epoch(); }
void Network::after(Duration delay, Action action) { schedule(delay, {std::move(action)}); }
void Network::run_for(Duration duration) { world_->run_for(duration); }

void Network::schedule(Duration delay, Due due) {
    auto& batch = due_[now() + delay];
    batch.push_back(std::move(due));
    if (batch.size() > 1) return;
    world_->call_at(world_->now() + delay, [this] {
        const auto instant = due_.extract(now());
        for (Due& each : instant.mapped())
            run(each);
    });
}

void Network::send(NodeId from, NodeId to, std::string_view kind, Action deliver) {
    ++sent_;
    ++kinds_[kind];
    traced_ += tracing_;
    world_->trace(kind, from.value << 32 | to.value);
    const std::optional<Duration> latency = link_ ? link_(from, to, kind) : kLatency;
    const Duration delay =
        latency.value_or(kLatency) + (happens(faults_.reorder) ? extra_delay(prng_) : Duration());
    const bool lost = !latency || happens(faults_.loss);
    schedule(delay, {std::move(deliver),
                     {now(), {}, from.value, to.value, kind, lost},
                     tracing_,
                     happens(faults_.duplicate)});
}

void Network::run(Due& due) {
    replay::Flight& flight = due.flight;
    if (const NodeId from{flight.from}) {
        flight.arrived = now();
        flight.lost = flight.lost || !up(from) || !reaches(from, NodeId(flight.to));
        if (recording_) recording_->message(flight);
        if (flight.lost) return;
    }
    tracing_ = due.traced;
    due.action();
    tracing_ = false;
    if (std::exchange(due.repeats, false)) schedule(extra_delay(prng_), std::move(due));
}

uint64_t Network::sent(std::string_view kind) const {
    const auto count = kinds_.find(kind);
    return count == kinds_.end() ? 0 : count->second;
}

void Network::trace(Action action) {
    Due due{.action = std::move(action), .traced = true};
    run(due);
}

void Network::crash(const peer::Members& victims) {
    for (const NodeId victim : victims) {
        show(victim, "down");
        down_[victim.value] = true;
    }
    if (recording_ && !victims.empty()) recording_->fault(now(), "crash of " + names_of(victims));
}

void Network::revive(NodeId member) {
    down_[member.value] = false;
    show(member, "");
    note(name_of(member) + " starts again");
}

void Network::cut(const peer::Members& side) {
    const auto before = std::exchange(cut_off_, std::vector<bool>(cut_off_.size()));
    std::vector<uint64_t> numbers;
    for (const NodeId member : side) {
        cut_off_[member.value] = true;
        numbers.push_back(member.value);
    }
    if (!recording_ || before == cut_off_) return;
    recording_->cut(now(), numbers);
    recording_->fault(now(), side.empty() ? "the cut heals" : "a cut isolates " + names_of(side));
}

void Network::inflict(const Faults& faults) {
    disturb(faults);
    crash(draw(faults.crash));
    cut(draw(faults.cut));
}

void Network::show(NodeId member, std::string_view state) {
    if (recording_ && up(member)) recording_->state(now(), member.value, state);
}

void Network::note(std::string_view text) {
    if (recording_) recording_->note(now(), text);
}

void Network::check(std::string rule, Violation violation, bool promised) {
    const Check& check = lab_.report.checks.emplace_back(
        Check{title_, std::move(rule), std::move(violation), promised});
    if (recording_) recording_->verdict(!check.violation, describe(check, "; "));
}

}  // namespace asterias::lab
