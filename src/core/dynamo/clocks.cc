#include "core/dynamo/clocks.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::crdt {

uint64_t VectorClock::of(Actor actor) const {
    const auto found = counters_.find(actor);
    return found == counters_.end() ? 0 : found->second;
}

void VectorClock::merge(const VectorClock& other) {
    for (const auto& [actor, counter] : other.counters_)
        raise({actor, counter});
}

void VectorClock::raise(Dot dot) {
    if (!contains(dot)) counters_[dot.actor] = dot.counter;
}

bool VectorClock::includes(const VectorClock& other) const {
    for (const auto& [actor, counter] : other.counters_)
        if (counter > of(actor)) return false;
    return true;
}

std::partial_ordering VectorClock::operator<=>(const VectorClock& other) const {
    const bool after = includes(other), before = other.includes(*this);
    if (!after && !before) return std::partial_ordering::unordered;
    return after <=> before;
}

void DotSet::insert(Dot dot) {
    loose_.insert(dot);
    compact(dot.actor);
}

void DotSet::merge(const DotSet& other) {
    dense_.merge(other.dense_);
    for (const auto& [actor, counter] : other.dense_.counters())
        compact(actor);
    for (const Dot dot : other.loose_)
        insert(dot);
}

void DotSet::compact(Actor actor) {
    auto dot = loose_.lower_bound({actor, 0});
    while (dot != loose_.end() && dot->actor == actor && dot->counter <= dense_.of(actor) + 1) {
        if (!dense_.contains(*dot)) dense_.advance(actor);
        dot = loose_.erase(dot);
    }
}

HybridTime label_of(WallTime wall) {
    constexpr int kLogicalBits = 12;
    return HybridTime(static_cast<uint64_t>(std::max<int64_t>(wall.micros, 0)) << kLogicalBits);
}

HybridTime later_by(HybridTime label, Duration duration) {
    return label.plus(label_of({duration / microseconds(1)}).value);
}

HybridTime HybridClock::next(WallTime wall) {
    last_ = std::max(last_.next(), label_of(wall));
    return last_;
}

bool HybridClock::observe(HybridTime label, WallTime wall) {
    if (label <= last_) return true;
    if (label > later_by(label_of(wall), lead_max_) && !MUTANT(crdt_future_label_accepted)) {
        ++rejected_;
        return false;
    }
    last_ = label;
    return true;
}

}  // namespace asterias::crdt
