#include "core/dynamo/counter.h"

#include "base/mutant.h"

namespace asterias::crdt {

Counter Counter::add(Actor actor, int64_t amount, double real, HybridTime at) {
    if (MUTANT(crdt_counter_slot_reused)) actor.epoch = 0;
    Slot& slot = slots_[actor];
    slot = {slot.changes + 1, slot.sum + static_cast<uint64_t>(amount), slot.real + real,
            slot.real_since, at};
    Counter delta;
    delta.slots_[actor] = slot;
    return delta;
}

void Counter::restart_real(Actor actor, const Counter& earlier) {
    const auto own = slots_.find(actor);
    const auto before = earlier.slots_.find(actor);
    if (own == slots_.end() || before == earlier.slots_.end() || own->second != before->second ||
        own->second.real == 0)
        return;
    own->second.real = 0;
    own->second.real_since = own->second.changes;
}

Counter::Sum Counter::since(const Counter& earlier) const {
    uint64_t whole = 0;
    double real = 0;
    for (const auto& [actor, slot] : slots_) {
        const auto found = earlier.slots_.find(actor);
        const Slot before = found == earlier.slots_.end() ? Slot() : found->second;
        whole += slot.sum - before.sum;
        real += slot.real - (before.changes > slot.real_since ? before.real : 0);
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
