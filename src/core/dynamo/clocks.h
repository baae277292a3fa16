// core/dynamo/clocks.h: which event came before which, without trusting a wall clock.
// Threading: values.
#pragma once

#include <compare>
#include <map>
#include <set>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::crdt {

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
