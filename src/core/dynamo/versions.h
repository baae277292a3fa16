// core/dynamo/versions.h: logical clocks, and the versions and counters that replicas merge by
// them.
#pragma once

#include <compare>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::crdt {

// Which event came before which, without trusting a wall clock.
// Threading: values.

// A writer that remembers all of its own writes. A member that may have forgotten one, after a
// restart for example, continues under an epoch that it has never used.
struct Actor {
    NodeId member;
    uint64_t epoch = 0;
    auto operator<=>(const Actor&) const = default;
};

// One event: the n-th of its actor, counted from 1.
struct Dot {
    Actor actor;
    uint64_t counter = 0;
    auto operator<=>(const Dot&) const = default;
};

// For each actor, how many of its events are known. `a < b` means that a happened before b;
// concurrent clocks are unordered.
class VectorClock {
public:
    uint64_t of(Actor actor) const;
    bool contains(Dot dot) const { return dot.counter <= of(dot.actor); }
    Dot advance(Actor actor) { return {actor, ++counters_[actor]}; }
    void merge(const VectorClock& other);
    // From now on it contains the dot, and the earlier ones of its actor.
    void raise(Dot dot);

    const std::map<Actor, uint64_t>& counters() const { return counters_; }
    std::partial_ordering operator<=>(const VectorClock& other) const;
    bool operator==(const VectorClock&) const = default;

private:
    bool includes(const VectorClock& other) const;
    std::map<Actor, uint64_t> counters_;
};

// Any set of events: a vector clock, and the events beyond a gap in it.
class DotSet {
public:
    bool contains(Dot dot) const { return dense_.contains(dot) || loose_.contains(dot); }
    void insert(Dot dot);
    void merge(const DotSet& other);

    const VectorClock& dense() const { return dense_; }
    const std::set<Dot>& loose() const { return loose_; }
    bool operator==(const DotSet&) const = default;

private:
    void compact(Actor actor);
    VectorClock dense_;
    std::set<Dot> loose_;
};

// Labels that stay close to wall time, never go back, and exceed every label that was observed.
class HybridClock {
public:
    explicit HybridClock(Duration lead_max, HybridTime last = {})
        : lead_max_(lead_max), last_(last) {}

    HybridTime next(WallTime wall);
    // Rejects and counts a label that is more than lead_max ahead of `wall`, because one wrong
    // clock would otherwise drag all others with it.
    [[nodiscard]] bool observe(HybridTime label, WallTime wall);
    uint64_t rejected() const { return rejected_; }

private:
    Duration lead_max_;
    HybridTime last_;
    uint64_t rejected_ = 0;
};

HybridTime label_of(WallTime wall);
HybridTime later_by(HybridTime label, Duration duration);

}  // namespace asterias::crdt

namespace asterias::quorum {

// What is known of one key, as a dotted version vector: the versions that no write has replaced,
// each under the dot of its write, and a clock of all writes seen. Threading: values.

enum class Conflicts : uint8_t { KeepSiblings, LastWriterWins };

struct Version {
    std::optional<std::string> value;  // none for a tombstone
    HybridTime written;
    HybridTime expires;  // or 0 for never
    bool operator==(const Version&) const = default;
};

struct Versions {
    std::map<crdt::Dot, Version> siblings;
    crdt::VectorClock seen;

    // Replaces the siblings that `context` contains, which are those that the writer has read.
    void write(crdt::Actor actor, const crdt::VectorClock& context, Version version);
    void merge(const Versions& other, Conflicts conflicts);

    // Without tombstones and expired versions.
    std::vector<std::string> values(HybridTime now) const;
    bool deleted() const;
    HybridTime latest() const;
    // Never 0.
    uint64_t digest() const;
    bool operator==(const Versions&) const = default;
};

}  // namespace asterias::quorum

namespace asterias::crdt {

// A counter that copies change independently. Each actor has a slot that only it changes, and a
// merge takes the later state of each slot. Threading: a value.

// Counts up and down, modulo 2^64. It has no reset: keep a copy of it, and read since() that copy.
// Concurrent additions then survive.
class Counter {
public:
    struct Slot {
        uint64_t changes = 0, sum = 0;
        double real = 0;          // the sum of the additions that are no integers
        uint64_t real_since = 0;  // `real` lacks so many first changes
        HybridTime changed{};
        bool operator==(const Slot&) const = default;
    };
    struct Sum {
        int64_t whole = 0;
        double real = 0;
    };

    // Returns the delta, which is the actor's slot alone.
    Counter add(Actor actor, int64_t amount, double real = 0, HybridTime at = {});
    // Before an add(). If `earlier` has all changes of the actor, its `real` begins at 0 again, so
    // that since() need not round a difference.
    void restart_real(Actor actor, const Counter& earlier);
    int64_t value() const { return since({}).whole; }
    // The additions that `earlier` lacks. Requires: this counter has merged `earlier`.
    Sum since(const Counter& earlier) const;
    void merge(const Counter& other);
    void merge(Actor actor, Slot slot);

    const std::map<Actor, Slot>& slots() const { return slots_; }
    bool operator==(const Counter&) const = default;

private:
    std::map<Actor, Slot> slots_;
};

}  // namespace asterias::crdt
