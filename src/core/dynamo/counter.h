// core/dynamo/counter.h: a counter that copies change independently. Each actor has a slot that
// only it changes, and a merge takes the later state of each slot. Threading: a value.
#pragma once

#include "core/dynamo/clocks.h"

namespace asterias::crdt {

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
