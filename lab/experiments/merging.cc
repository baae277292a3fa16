// Types that merge and clocks, held against their laws and a record of what really happened.
#include <algorithm>
#include <bitset>

#include "lab/experiments/experiments.h"
#include "lab/protocols/crdt/types.h"
#include "lab/world/checkers.h"

namespace asterias::lab {
namespace {

constexpr size_t kChanges = 60;
constexpr Duration kLeadMax = seconds(1);

template <typename T>
T merged(T one, const T& other) {
    one.merge(other);
    return one;
}

template <typename T>
Violation broken_law(const T& a, const T& b, const T& c) {
    if (merged(a, b) != merged(b, a)) return "merge is not commutative";
    if (merged(merged(a, b), c) != merged(a, merged(b, c))) return "merge is not associative";
    if (merged(a, a) != a) return "merge is not idempotent";
    return {};
}

// Each subject changes a replica at random, and keeps its own account of the result to expect.
struct CounterSubject {
    using Type = crdt::Counter;
    static constexpr const char *kName = "counter", *kRule = "a counter counts every change once";
    int64_t sum = 0;

    Type change(Type& counter, crdt::Actor actor, Prng& prng) {
        const int64_t amount = static_cast<int64_t>(prng.below(15)) - 5;
        sum += amount;
        return counter.add(actor, amount);
    }
    static std::string read(const Type& counter) { return std::to_string(counter.value()); }
    bool accepts(const Type& counter) const { return counter.value() == sum; }
};

struct RegisterSubject {
    using Type = crdt::LastWriterRegister;
    static constexpr const char *kName = "last-writer register",
                                *kRule = "the last writer wins, also in a tie";
    std::tuple<HybridTime, crdt::Actor, std::string> last;

    Type change(Type& value, crdt::Actor actor, Prng& prng) {
        const HybridTime label = value.label().next();  // as if all wall clocks stood still
        const std::string text = "v" + std::to_string(prng.below(1000));
        last = std::max(last, {label, actor, text});
        return value.write(actor, label, text);
    }
    static std::string read(const Type& value) { return value.value(); }
    bool accepts(const Type& value) const { return value.value() == std::get<std::string>(last); }
};

// Every written value is unique. It has to survive unless a change has seen and replaced it.
struct Survivors {
    static constexpr const char* kRule = "a change removes only what it has seen";
    std::set<std::string> values;
    size_t written = 0;

    std::string fresh() { return *values.insert("v" + std::to_string(++written)).first; }
    void replace(const std::vector<std::string>& seen) {
        for (const std::string& value : seen)
            values.erase(value);
    }
    bool are(const std::vector<std::string>& found) const {
        return std::ranges::is_permutation(found, values);
    }
};

struct MultiValueSubject : Survivors {
    using Type = crdt::MultiValueRegister;
    static constexpr const char* kName = "multi-value register";

    Type change(Type& value, crdt::Actor actor, Prng&) {
        replace(value.values());
        return value.write(actor, fresh());
    }
    static std::string read(const Type& value) { return joined(value.values(), " "); }
    bool accepts(const Type& value) const { return are(value.values()); }
};

struct SetSubject : Survivors {
    using Type = crdt::Set;
    static constexpr const char* kName = "set";

    Type change(Type& set, crdt::Actor actor, Prng& prng) {
        const auto elements = set.elements();
        const size_t index = prng.below(10);
        if (index >= elements.size()) return set.add(actor, fresh());
        replace({elements[index]});
        return set.remove(elements[index]);
    }
    static std::string read(const Type& set) { return joined(set.elements(), " "); }
    bool accepts(const Type& set) const { return are(set.elements()); }
};

struct MapSubject : Survivors {
    using Type = crdt::Map;
    static constexpr const char* kName = "map";

    Type change(Type& map, crdt::Actor actor, Prng& prng) {
        const std::string field = prng.chance(0.5) ? "a" : "b";
        replace(map.get(field));
        return prng.chance(0.3) ? map.remove(field) : map.put(actor, field, fresh());
    }
    static std::string read(const Type& map) {
        return "a=[" + joined(map.get("a"), " ") + "] b=[" + joined(map.get("b"), " ") + "]";
    }
    bool accepts(const Type& map) const {
        std::vector<std::string> all = map.get("a");
        std::ranges::copy(map.get("b"), std::back_inserter(all));
        return are(all);
    }
};

struct SequenceSubject : Survivors {
    using Type = crdt::Sequence;
    static constexpr const char *kName = "sequence",
                                *kRule = "a sequence keeps the order that each writer meant";
    std::vector<std::vector<std::string>> meant;

    Type change(Type& sequence, crdt::Actor actor, Prng& prng) {
        auto& order = meant.emplace_back(sequence.values());
        if (const size_t index = prng.below(8); index < order.size()) {
            replace({order[index]});
            return sequence.erase(index);
        }
        const size_t index = prng.below(order.size() + 1);
        return sequence.insert(
            actor, index, *order.insert(order.begin() + static_cast<ptrdiff_t>(index), fresh()));
    }
    static std::string read(const Type& sequence) { return joined(sequence.values(), " "); }
    bool accepts(const Type& sequence) const {
        const auto found = sequence.values();
        for (const auto& order : meant) {
            auto at = found.begin();
            for (const std::string& value : order)
                if (values.contains(value) &&
                    (at = std::find(at, found.end(), value)) == found.end())
                    return false;
        }
        return are(found);
    }
};

template <typename Subject>
class Replicas {
public:
    using Type = Subject::Type;

    explicit Replicas(Lab& lab) : net_(lab, Subject::kName), states_(lab.settings.members) {
        net_.inflict(lab.settings.faults);
    }

    void run(Table& table) {
        for (size_t i = 0; i < kChanges; ++i) {
            if (i == kChanges / 2) lose_first_disk();
            change(net_.any_of(net_.members()));
            net_.run_for(milliseconds(net_.prng().below(8)));
        }
        net_.run_for(seconds(3));
        const size_t before = distinct();
        net_.inflict({});
        net_.note("the members exchange their whole states");
        for (const NodeId member : net_.members())
            send(member, "state", state(member));
        net_.run_for(kLatency);

        const Type& result = state(kFirst);
        table.add({Subject::kName, before, distinct(), Subject::read(result)});
        net_.check("the laws of merging hold", law_);
        net_.check("the replicas converge", unless_zero(distinct() - 1, "further states"));
        net_.check(Subject::kRule, subject_.accepts(result)
                                       ? Violation()
                                       : "wrong result " + Subject::read(result));
    }

private:
    Type& state(NodeId member) { return states_[member.value - 1]; }

    void change(NodeId member) {
        Type& now = state(member);
        const Type before = now;
        const Type delta =
            subject_.change(now, {member, member == kFirst ? first_epoch_ : 0}, net_.prng());
        if (merged(now, before) != now) law_ = "a change has lost information";
        if (merged(before, delta) != now) law_ = "a delta differs from its change";
        const Type& other = state(net_.any_of(net_.members()));
        if (!law_) law_ = broken_law(delta, other, state(net_.any_of(net_.members())));
        net_.show(member, Subject::read(now));
        send(member, "delta", delta);
    }

    void send(NodeId from, std::string_view kind, const Type& value) {
        for (const NodeId to : net_.members()) {
            if (to == from) continue;
            net_.send(from, to, kind, [this, to, value] {
                state(to).merge(value);
                net_.show(to, Subject::read(state(to)));
            });
        }
    }

    void lose_first_disk() {
        net_.note("n1 loses its disk; its changes survive on " + name_of(net_.members().back()));
        states_.back().merge(std::exchange(state(kFirst), {}));
        ++first_epoch_;
    }

    size_t distinct() const {
        size_t count = 0;
        for (auto each = states_.begin(); each != states_.end(); ++each)
            count += std::find(states_.begin(), each, *each) == each;
        return count;
    }

    Network net_;
    Subject subject_;
    std::vector<Type> states_;
    uint64_t first_epoch_ = 0;
    Violation law_;
};

// Members with skewed wall clocks send each other messages, and stamp each event in three ways.
class Stamping {
public:
    static constexpr size_t kMessages = 100;
    struct Event {
        WallTime wall;
        HybridTime hybrid;
        crdt::VectorClock vector;
        std::bitset<3 * kMessages> causes;  // the truth: a bit for each event, and for this one
    };

    Stamping(Lab& lab, Network& net, Duration first_ahead) : net_(net) {
        for (const NodeId member : net.members())
            clocks_[member].skew =
                member == kFirst ? first_ahead : milliseconds(net.prng().below(200));
        net.inflict(lab.settings.faults);
        for (size_t i = 0; i < kMessages; ++i) {
            const NodeId from = net.any_of(net.living()), to = net.any_of(net.members());
            stamp(from);
            if (to != from)
                net.send(from, to, "stamps",
                         [this, to, sent = events_.back()] { receive(to, sent); });
            net.run_for(milliseconds(5));
        }
        net.run_for(seconds(3));
    }

    const std::vector<Event>& events() const { return events_; }
    size_t labels_too_far_ahead() const { return too_far_ahead_; }
    uint64_t rejected() const {
        uint64_t count = 0;
        for (const auto& [member, clocks] : clocks_)
            count += clocks.hybrid.rejected();
        return count;
    }

private:
    struct Clocks {
        Duration skew{};
        crdt::HybridClock hybrid{kLeadMax};
        Event last;
    };

    WallTime wall(NodeId member) { return {(net_.now() + clocks_[member].skew) / microseconds(1)}; }

    void stamp(NodeId member) {
        Event& event = clocks_[member].last;
        event.wall = wall(member);
        event.hybrid = clocks_[member].hybrid.next(event.wall);
        event.vector.advance({member});
        event.causes.set(events_.size());
        too_far_ahead_ += event.hybrid > crdt::later_by(crdt::label_of(event.wall), kLeadMax);
        events_.push_back(event);
    }

    void receive(NodeId member, const Event& sent) {
        Clocks& clocks = clocks_[member];
        if (!clocks.hybrid.observe(sent.hybrid, wall(member)))
            return net_.note(name_of(member) + " rejects a label");
        clocks.last.vector.merge(sent.vector);
        clocks.last.causes |= sent.causes;
        stamp(member);
    }

    Network& net_;
    std::map<NodeId, Clocks> clocks_;
    std::vector<Event> events_;
    size_t too_far_ahead_ = 0;
};

struct Mistakes {
    size_t reversed = 0, invented = 0;
    void count(bool causal, std::partial_ordering stamps) {
        reversed += causal && !(stamps < 0);
        invented += !causal && stamps != std::partial_ordering::unordered;
    }
};

void compare_clocks(Lab& lab) {
    Network net(lab, "wall clocks up to 200 ms apart");
    const Stamping run(lab, net, {});
    const auto& events = run.events();
    Mistakes wall, hybrid, vector;
    for (size_t later = 0; later < events.size(); ++later)
        for (size_t earlier = 0; earlier < later; ++earlier) {
            const Stamping::Event &a = events[earlier], &b = events[later];
            wall.count(b.causes[earlier], a.wall <=> b.wall);
            hybrid.count(b.causes[earlier], a.hybrid <=> b.hybrid);
            vector.count(b.causes[earlier], a.vector <=> b.vector);
        }
    Table& table = lab.report.table("All pairs of " + std::to_string(events.size()) +
                                        " events, with wall clocks up to 200 ms apart",
                                    {"clock", "effect not after cause", "concurrency not seen"});
    table.add({"wall", wall.reversed, wall.invented});
    table.add({"hybrid", hybrid.reversed, hybrid.invented});
    table.add({"vector", vector.reversed, vector.invented});
    net.check("hybrid clocks put a cause before its effect",
              unless_zero(hybrid.reversed, "wrong pairs"));
    net.check("vector clocks show causality exactly",
              unless_zero(vector.reversed + vector.invented, "wrong pairs"));
}

}  // namespace

void run_merge(Lab& lab) {
    Table& table = lab.report.table(std::to_string(kChanges) + " changes on " +
                                        std::to_string(lab.settings.members) +
                                        " replicas, faults: " + describe(lab.settings.faults),
                                    {"type", "states after deltas", "after one exchange", "value"});
    Replicas<CounterSubject>(lab).run(table);
    Replicas<RegisterSubject>(lab).run(table);
    Replicas<MultiValueSubject>(lab).run(table);
    Replicas<SetSubject>(lab).run(table);
    Replicas<MapSubject>(lab).run(table);
    Replicas<SequenceSubject>(lab).run(table);
    lab.report.notes.emplace_back(
        "Halfway, n1 loses its disk, so deltas alone may not bring it up to date.");
}

void run_clocks(Lab& lab) {
    compare_clocks(lab);
    Network net(lab, "the clock of n1 is an hour ahead");
    const Stamping run(lab, net, std::chrono::hours(1));
    lab.report.notes.push_back("Labels rejected when the clock of n1 is an hour ahead: " +
                               std::to_string(run.rejected()));
    net.check("a clock far ahead does not move the others",
              unless_zero(run.labels_too_far_ahead(), "labels far ahead"));
}

}  // namespace asterias::lab
