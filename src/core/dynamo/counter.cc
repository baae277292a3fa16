#include "core/dynamo/counter.h"

#include "base/mutant.h"

namespace asterias::crdt {

Counter Counter::add(Actor actor, int64_t amount, double real) {
    if (MUTANT(crdt_counter_slot_reused)) actor.epoch = 0;
    Slot& slot = slots_[actor];
    slot = {slot.changes + 1, slot.sum + static_cast<uint64_t>(amount), slot.real + real};
    Counter delta;
    delta.slots_[actor] = slot;
    return delta;
}

Counter::Sum Counter::since(const Counter& earlier) const {
    uint64_t whole = 0;
    double real = 0;
    for (const auto& [actor, slot] : slots_) {
        const auto found = earlier.slots_.find(actor);
        const Slot before = found == earlier.slots_.end() ? Slot() : found->second;
        whole += slot.sum - before.sum;
        real += slot.real - before.real;
    }
    return {static_cast<int64_t>(whole), real};
}

void Counter::merge(const Counter& other) {
    for (const auto& [actor, slot] : other.slots_)
        merge(actor, slot);
}

void Counter::merge(Actor actor, Slot slot) {
    Slot& own = slots_[actor];
    if (slot.changes > own.changes || MUTANT(crdt_merge_overwrites)) own = slot;
}

}  // namespace asterias::crdt
