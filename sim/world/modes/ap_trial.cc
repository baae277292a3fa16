#include "sim/world/modes/ap_trial.h"

#include <algorithm>
#include <set>
#include <utility>

#include "service/ap/links.h"
#include "service/ap/placement.h"

namespace asterias::sim {
namespace {

constexpr size_t kApCounters = 16, kIncrementsMax = 31, kPlaces = 150, kCollections = 8;
constexpr size_t kStoriesAtOnce = 24, kStepsAtStart = 3;
constexpr uint64_t kDeviation = 12;
constexpr Duration kEqualWithin = seconds(30);

enum class PlaceKind : uint8_t { String, Field, Member };

PlaceKind kind_of_place(size_t place) { return static_cast<PlaceKind>(place % 3); }

std::string key_of_place(size_t place) {
    if (kind_of_place(place) == PlaceKind::String) return "string" + std::to_string(place);
    return (kind_of_place(place) == PlaceKind::Field ? "hash" : "set") +
           std::to_string(place % kCollections);
}

}  // namespace

ApTrial::ApTrial(Cluster& cluster, const WorldSpec& world)
    : Trial(cluster, world, std::max<Duration>(world.duration / 1200, milliseconds(10))),
      counters_(kApCounters),
      places_(kPlaces) {
    const auto offset_of = [&](const auto& machine) {
        return Duration(microseconds(cluster.world().wall(machine->index).micros)) - now();
    };
    wall_offset_ = offset_of(cluster.machines().front());
    // A scenario with faults of clocks has them wrong from its start.
    for (const auto& machine : cluster.machines())
        are_clocks_right_ &= std::chrono::abs(offset_of(machine) - wall_offset_) < milliseconds(1);
    while (told_.size() < kStoriesAtOnce)
        told_.push_back(begin_story());
}

void ApTrial::step() {
    if (is_connected()) break_connections();
    continue_stories();
    const uint64_t drawn = prng_.below(100);
    if (drawn < 30) return increment();
    if (drawn < 75) return change_place();
    if (drawn < 83) return increment_bounded();
    if (drawn < 90) return read_bounded();
    if (drawn < 95) return write_and_read();
    ask(any_running(), read_of_place(prng_.below(kPlaces)), {}, [](const auto&, Fate) {});
}

void ApTrial::write(kv::Command command, dial::Choice choice, Answered answered) {
    const uint32_t machine = any_running();
    ask(machine, std::move(command), execute::Wish{choice},
        [this, machine, begun = now(), is_bounded = choice.deviation.has_value(),
         answered = std::move(answered)](const execute::Outcome& outcome, Fate fate) {
            if (fate == Fate::Refused && !is_bounded && world_.roster == "fixed")
                breach(name_of(machine) + " has refused a write of " + time_text(begun) + ": " +
                       outcome.reply.text.str());
            judge_quorum(machine, begun, outcome, fate);
            count("ap.refused_by_bound", fate == Fate::Refused && is_bounded);
            count("ap.unknown", fate == Fate::Unknown);
            count("ap.sloppy", fate == Fate::Done && !outcome.evidence.is_strict);
            count("ap.by_stand_in", fate == Fate::Done && !outcome.evidence.group);
            const bool may_be_lost = loses_nodes() && outcome.evidence.copies < 2;
            answered(outcome, fate == Fate::Done && may_be_lost ? Fate::Unknown : fate);
        });
}

void ApTrial::break_connections() {
    if (now() < next_break_) return;
    next_break_ = now() + milliseconds(prng_.between(1000, 2000));
    const auto& machines = cluster_.machines();
    const size_t one = prng_.below(machines.size());
    cluster_.world().break_connections(machines[one]->index,
                                       machines[(one + 1) % machines.size()]->index);
}

void ApTrial::judge_quorum(uint32_t machine, Duration begun, const execute::Outcome& outcome,
                           Fate fate) {
    if (is_connected() && fate == Fate::Done && !outcome.evidence.is_strict)
        breach(name_of(machine) + " has served a command of " + time_text(begun) +
               " without the owners that it could have reached");
}

// ------------------------------------------------------------------------------- stories

size_t ApTrial::begin_story() {
    const bool is_session = are_clocks_right_ && prng_.chance(0.5);
    const auto quorums = is_session ? Quorums::Strict : static_cast<Quorums>(prng_.below(3));
    const KeyStory::Manner manner{
        .type = prng_.chance(0.5) ? KeyStory::Type::Hash : KeyStory::Type::Set,
        .changes_type = !is_session && quorums != Quorums::Any && prng_.chance(0.4),
        .has_near_deadlines = prng_.chance(are_clocks_right_ ? 0.7 : 0.2),
        .deletes = prng_.chance(0.5),
        .is_session = is_session};
    stories_.push_back({KeyStory(manner), quorums});
    return stories_.size() - 1;
}

kv::Command ApTrial::command_of(size_t story, const KeyStory::Step& step) {
    using Verb = KeyStory::Verb;
    const std::string key = "story" + std::to_string(story), element = std::to_string(step.element);
    const bool is_hash = step.type == KeyStory::Type::Hash;
    const bool is_counter = step.type == KeyStory::Type::Counter;
    switch (step.verb) {
        case Verb::Add:
            if (is_counter) return command(kv::Op::IncrBy, key, 1);
            return is_hash ? call("hset", key, {element, "v"}) : call("sadd", key, {element});
        case Verb::Remove:
            return call(is_hash ? "hdel" : "srem", key, {element});
        case Verb::Has:
            return call(is_hash ? "hexists" : "sismember", key, {element});
        case Verb::List:
            return is_counter ? command(kv::Op::Get, key)
                              : call(is_hash ? "hkeys" : "smembers", key);
        case Verb::Delete:
            return command(kv::Op::Del, key);
        case Verb::Expire:
            return command(kv::Op::ExpireAt, key, step.deadline_ms);
        case Verb::Persist:
            return command(kv::Op::Persist, key);
        case Verb::Deadline: {
            kv::Command read = command(kv::Op::Ttl, key);
            read.flags = kv::flag::kAbsolute;
            return read;
        }
        default: {
            kv::Command set = command(kv::Op::Set, key);
            set.values = {Bytes::copy("0")};
            if (step.verb == Verb::ResetKeepingDeadline) set.flags = kv::flag::kKeepTtl;
            return set;
        }
    }
}

std::string ApTrial::answer_in(const kv::Reply& reply) {
    using Kind = kv::Reply::Kind;
    if (reply.kind == Kind::Error) return "WRONGTYPE";
    if (reply.kind == Kind::Ok) return "OK";
    if (reply.kind == Kind::Nil) return "nil";
    if (reply.kind == Kind::Integer) return std::to_string(reply.integer);
    std::set<int64_t> elements;
    for (const kv::Reply& item : reply.items)
        elements.insert(number_in(item));
    std::string text = reply.text.str();
    for (const int64_t element : elements)
        text += std::to_string(element) + " ";
    return text;
}

void ApTrial::continue_stories() {
    // Clients have waited for a node that starts, and are quicker than its hints.
    const std::vector<uint32_t> before = std::exchange(were_running_, running());
    for (const uint32_t machine : were_running_)
        if (std::ranges::count(before, machine) == 0)
            for (const size_t story : told_)
                continue_story(story, machine, kStepsAtStart);
    size_t& told = told_[prng_.below(told_.size())];
    if (stories_[told].key.is_over()) told = begin_story();
    continue_story(told, any_running(), 1);
}

void ApTrial::continue_story(size_t number, uint32_t machine, size_t steps) {
    ToldKey& story = stories_[number];
    if (now() < story.busy_until || !cluster_.ready({machine})) return;
    if (story.quorums != Quorums::Any) story.busy_until = now() + seconds(6);
    const auto quorums = story.key.is_renewed_session()  ? Quorums::Any
                         : story.quorums == Quorums::Any ? static_cast<Quorums>(prng_.below(3))
                                                         : story.quorums;
    dial::Choice choice;
    if (quorums == Quorums::Strict) choice.is_strict = true;
    if (quorums == Quorums::Any) choice.reads = choice.writes = 1;
    const size_t at = story.key.draw(prng_, wall_ms());
    story.key.steps[at].has_majority =
        is_connected() || (quorums == Quorums::Strict && !loses_nodes());
    ask(machine, command_of(number, story.key.steps[at]), execute::Wish{choice},
        [this, number, at, quorums, machine, steps, begun = now()](const auto& outcome, Fate fate) {
            stories_[number].busy_until = now() + milliseconds(2);
            if (World& world = cluster_.world(); steps > 1)
                world.call_at(world.now() + milliseconds(2),
                              [=, this] { continue_story(number, machine, steps - 1); });
            KeyStory::Step& step = stories_[number].key.steps[at];
            judge_quorum(machine, begun, outcome, fate);
            const bool may_be_lost = loses_nodes() && outcome.evidence.copies < 2;
            if (fate == Fate::Unknown || (fate == Fate::Done && may_be_lost)) return;
            step.ended_ms = wall_ms();
            step.is_refused = fate == Fate::Refused;
            if (step.is_refused) return;
            step.answer = answer_in(outcome.reply);
            // In the first minute of a node, its writes with the usual quorums read first, too.
            const bool has_read = quorums == Quorums::Strict ||
                                  (quorums == Quorums::Usual && now() < ap::kCatchingUp);
            step.is_sure = has_read && outcome.evidence.is_strict && !loses_nodes();
            step.has_majority |= step.is_sure;
        });
}

std::string ApTrial::judge_stories() {
    std::vector<kv::Command> reads;
    for (size_t story = 0; story < stories_.size(); ++story)
        for (const KeyStory::Step& step : stories_[story].key.last_reads())
            reads.push_back(command_of(story, step));
    const int64_t begun_ms = wall_ms();
    const auto replies = read_all(reads);
    if (!replies) return "the keys cannot be read";
    auto reply = replies->begin();
    for (size_t story = 0; story < stories_.size(); ++story) {
        std::vector<KeyStory::Step> last = stories_[story].key.last_reads();
        for (KeyStory::Step& step : last) {
            step.begun_ms = begun_ms;
            step.ended_ms = wall_ms();
            step.answer = answer_in(*reply++);
            step.is_sure = true;
        }
        const KeyStory::Verdict verdict = stories_[story].key.judge(last, are_clocks_right_);
        count("ap.exact", verdict.exact);
        count("ap.expired", verdict.expired);
        if (!verdict.breach.empty())
            breach("story" + std::to_string(story) + ": " + verdict.breach);
    }
    return {};
}

// ------------------------------------------------------------------------------- counters

// Every second counter is a field.
kv::Command ApTrial::read_of_counter(size_t counter) {
    const std::string key = "counter" + std::to_string(counter);
    return counter % 2 ? call("hget", key, {"sum"}) : command(kv::Op::Get, key);
}

void ApTrial::increment() {
    const size_t counter = prng_.below(kApCounters), digit = counters_[counter].size();
    if (digit == kIncrementsMax) return;
    counters_[counter].push_back(Fate::Unknown);
    const int64_t amount = int64_t{1} << (2 * digit);
    const std::string key = "counter" + std::to_string(counter);
    write(counter % 2 ? call("hincrby", key, {"sum", std::to_string(amount)})
                      : command(kv::Op::IncrBy, key, amount),
          {}, [this, counter, digit](const auto&, Fate fate) { counters_[counter][digit] = fate; });
}

void ApTrial::judge_counter(size_t counter, int64_t value) {
    const Counter& fates = counters_[counter];
    for (size_t digit = 0; digit <= kIncrementsMax; ++digit) {
        const uint64_t times = (static_cast<uint64_t>(value) >> (2 * digit)) % 4;
        const Fate fate = digit < fates.size() ? fates[digit] : Fate::Refused;
        if (times >= (fate == Fate::Done) && times <= (fate != Fate::Refused)) continue;
        const char* told = fate == Fate::Done      ? "acknowledged"
                           : fate == Fate::Refused ? "refused"
                                                   : "left in doubt";
        breach("increment " + std::to_string(digit) + " of counter" + std::to_string(counter) +
               " was " + told + ", and has counted " + std::to_string(times) + " times");
    }
}

void ApTrial::increment_bounded() {
    const auto amount = static_cast<int64_t>(prng_.between(1, 5));
    write(command(kv::Op::IncrBy, "bounded", amount), {.writes = 1, .deviation = kDeviation},
          [this, amount](const auto&, Fate fate) {
              if (fate == Fate::Done) bounded_sum_ += amount;
          });
}

// With R = 1 the reply is what one copy has.
void ApTrial::read_bounded() {
    ask(any_running(), command(kv::Op::Get, "bounded"), execute::Wish{{.reads = 1}},
        [this, known = bounded_sum_](const execute::Outcome& outcome, Fate fate) {
            if (fate != Fate::Done || !outcome.evidence.group || loses_nodes()) return;
            const int64_t lacking = known - number_in(outcome.reply);
            count("ap.deviated", lacking > 0);
            if (lacking > static_cast<int64_t>(kDeviation))
                breach("the owner on node " + to_string(outcome.evidence.leader) + " lacks " +
                       std::to_string(lacking) + " of a counter with the deviation " +
                       std::to_string(kDeviation));
        });
}

// ------------------------------------------------------------------------------- tokens

void ApTrial::write_and_read() {
    const std::string key = "own" + std::to_string(++own_writes_);
    const auto read = [this, key](const execute::Evidence& written) {
        if (running().empty()) return;
        execute::Wish wish{{.reads = 1}, dial::Token()};
        if (written.group)
            wish.token->note({written.group, written.index});
        else
            wish.token->note_unknown();
        ask(any_running(), command(kv::Op::Get, key), std::move(wish),
            [this, key, written](const execute::Outcome& outcome, Fate fate) {
                if (fate != Fate::Done) return;
                count("ap.own_write_read");
                if (number_in(outcome.reply) == 0)
                    breach("a read with a token misses " + key + ", which " +
                           (written.group ? "the owner" : "a stand-in") + " on node " +
                           to_string(written.leader) + " has acknowledged");
            });
    };
    write(command(kv::Op::IncrBy, key, 1), {.writes = 1},
          [this, read](const execute::Outcome& outcome, Fate fate) {
              if (fate != Fate::Done) return;
              World& world = cluster_.world();
              world.call_at(world.now() + milliseconds(prng_.between(0, 20)),
                            [read, written = outcome.evidence] { read(written); });
          });
}

// ------------------------------------------------------------------------------- places

kv::Command ApTrial::read_of_place(size_t place) {
    const PlaceKind kind = kind_of_place(place);
    if (kind == PlaceKind::String) return command(kv::Op::Get, key_of_place(place));
    return call(kind == PlaceKind::Field ? "hget" : "sismember", key_of_place(place),
                {std::to_string(place)});
}

void ApTrial::change_place() {
    const size_t place = prng_.below(kPlaces), at = places_[place].size();
    const bool removes = at > 0 && prng_.chance(places_[place].back().removes ? 0.2 : 0.75);
    places_[place].push_back({removes, now()});
    const std::string key = key_of_place(place), name = std::to_string(place);
    kv::Command change;
    switch (kind_of_place(place)) {
        case PlaceKind::String:
            change = command(removes ? kv::Op::Del : kv::Op::Set, key);
            if (!removes) change.values = {Bytes::copy(std::to_string(at))};
            break;
        case PlaceKind::Field:
            change =
                removes ? call("hdel", key, {name}) : call("hset", key, {name, std::to_string(at)});
            break;
        case PlaceKind::Member:
            change = call(removes ? "srem" : "sadd", key, {name});
    }
    write(std::move(change), {}, [this, place, at](const execute::Outcome& outcome, Fate fate) {
        Change& made = places_[place][at];
        made.fate = fate;
        if (fate != Fate::Done) return;
        made.ended = now();
        made.copy = outcome.evidence.group;
        made.found = made.removes && outcome.reply.integer > 0;
    });
}

void ApTrial::judge_place(size_t place, const kv::Reply& shown) {
    const Place& changes = places_[place];
    const auto is_write = [](const Change& c) { return !c.removes && c.fate != Fate::Refused; };
    // An owner has seen its own earlier writes, and a removal that met a value has seen the only
    // one. A removal that met none has changed nothing, so it may rely on a copy that is then lost.
    const auto was_seen = [&](const Change& write) {
        return std::ranges::any_of(changes, [&](const Change& later) {
            if (later.fate != Fate::Done || (later.removes && !later.found && loses_nodes()))
                return false;
            if (write.copy && write.copy == later.copy && write.ended < later.begun) return true;
            return later.found && std::ranges::none_of(changes, [&](const Change& other) {
                       return &other != &write && is_write(other) && other.begun <= later.ended;
                   });
        });
    };
    const auto may_be_shown = [&](const Change& c) { return is_write(c) && !was_seen(c); };
    const auto must_stay = [&](const Change& write) {
        return is_write(write) && write.fate == Fate::Done &&
               std::ranges::none_of(changes, [&](const Change& removal) {
                   const bool may_have_found = removal.found || removal.fate == Fate::Unknown;
                   return removal.removes && may_have_found && removal.ended >= write.begun;
               });
    };
    const std::string name = "place " + std::to_string(place) + " of " + key_of_place(place);
    const bool is_member = kind_of_place(place) == PlaceKind::Member;
    const auto value = static_cast<size_t>(number_in(shown));
    if (is_member ? value == 0 : shown.kind == kv::Reply::Kind::Nil) {
        count("ap.removed", !changes.empty());
        if (const auto kept = std::ranges::find_if(changes, must_stay); kept != changes.end())
            breach(name + " has lost the acknowledged write of " + time_text(kept->begun));
    } else if (is_member ? std::ranges::none_of(changes, may_be_shown)
                         : value >= changes.size() || !may_be_shown(changes[value])) {
        breach(name + " shows a version that was removed, replaced or refused");
    }
}

// ------------------------------------------------------------------------------- the end

std::string ApTrial::difference(bool with_tombstones) const {
    const std::vector<uint32_t> machines = running();
    const auto keyspace = machines.empty() ? nullptr : keyspace_on(machines.front());
    if (!keyspace) return "no node knows the keyspace";
    const ap::Placement placement(keyspace->ring);
    if (placement.is_changing() || placement.ring().copies.size() != machines.size())
        return "the ring has not followed the nodes";
    std::map<const ap::RingCopy*, RingCopyView> views;
    std::set<size_t> segments;
    for (const ap::RingCopy& copy : placement.ring().copies) {
        const auto machine = std::ranges::find(machines, copy.node,
                                               [this](uint32_t i) { return cluster_.node_of(i); });
        if (machine == machines.end()) return "node " + to_string(copy.node) + " is not up";
        const RingCopyView& view = views[&copy] = cluster_.process(*machine)->ring_copy(copy.id);
        if (with_tombstones && view.tombstones > 0)
            return name_of(*machine) + " keeps " + std::to_string(view.tombstones) + " tombstones";
        for (const auto& [segment, sum] : view.sums)
            segments.insert(segment);
    }
    for (const size_t segment : segments) {
        const ap::Copies& owners = placement.owners(segment);
        const uint64_t sum = views[owners.front()].sums[segment];
        for (const ap::RingCopy& copy : placement.ring().copies)
            if (const bool owns = ap::is_among(owners, &copy);
                views[&copy].sums[segment] != (owns ? sum : 0))
                return "in segment " + std::to_string(segment) + ", node " + to_string(copy.node) +
                       (owns ? " differs from the first owner" : " has cells and is no owner");
    }
    return {};
}

std::string ApTrial::judge_values() {
    std::vector<kv::Command> reads;
    reads.reserve(kApCounters + kPlaces);
    for (size_t counter = 0; counter < kApCounters; ++counter)
        reads.push_back(read_of_counter(counter));
    for (size_t place = 0; place < kPlaces; ++place)
        reads.push_back(read_of_place(place));
    const auto replies = read_all(reads);
    if (!replies) return "the keys cannot be read";
    for (size_t counter = 0; counter < kApCounters; ++counter)
        judge_counter(counter, number_in((*replies)[counter]));
    for (size_t place = 0; place < kPlaces; ++place)
        judge_place(place, (*replies)[kApCounters + place]);
    return judge_stories();
}

std::string ApTrial::conclude() {
    const Duration healed = now();
    // A write that is on its way has not reached any engine yet.
    std::string missing = within(kEqualWithin, [this] { return unanswered(); });
    if (!missing.empty()) return missing;
    missing = within(healed + kEqualWithin - now(), [this] { return difference(false); });
    if (!missing.empty()) return "the copies are not equal 30 s after the faults: " + missing;
    if (missing = judge_values(); !missing.empty() || !breaches().empty()) return missing;
    missing = within(world_.liveness, [this] { return difference(true); }, seconds(2));
    return missing.empty() ? judge_values() : "the tombstones do not end: " + missing;
}

}  // namespace asterias::sim
