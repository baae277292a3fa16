#include "core/dynamo/versions.h"

#include <algorithm>

#include "base/hash.h"
#include "base/mutant.h"
#include "wire/writer.h"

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

namespace asterias::quorum {

void Versions::write(crdt::Actor actor, const crdt::VectorClock& context, Version version) {
    std::erase_if(siblings, [&](const auto& sibling) {
        if (MUTANT(quorum_vector_without_dots)) return context >= seen;
        return context.contains(sibling.first) || MUTANT(quorum_context_ignored);
    });
    seen.merge(context);
    siblings[seen.advance(actor)] = std::move(version);
}

void Versions::merge(const Versions& other, Conflicts conflicts) {
    if (conflicts == Conflicts::LastWriterWins || MUTANT(quorum_sibling_dropped)) {
        siblings.insert(other.siblings.begin(), other.siblings.end());
        const HybridTime last = latest();
        std::erase_if(siblings, [&](const auto& each) { return each.second.written < last; });
        if (!siblings.empty()) siblings.erase(siblings.begin(), std::prev(siblings.end()));
    } else {
        std::erase_if(siblings, [&](const auto& each) {
            return other.seen.contains(each.first) && !other.siblings.contains(each.first);
        });
        for (const auto& sibling : other.siblings)
            if (!seen.contains(sibling.first)) siblings.insert(sibling);
    }
    seen.merge(other.seen);
}

std::vector<std::string> Versions::values(HybridTime now) const {
    std::vector<std::string> values;
    for (const auto& [dot, version] : siblings)
        if (version.value && (!version.expires || now < version.expires))
            values.push_back(*version.value);
    return values;
}

bool Versions::deleted() const {
    return std::ranges::none_of(siblings,
                                [](const auto& each) { return each.second.value.has_value(); });
}

HybridTime Versions::latest() const {
    HybridTime latest;
    for (const auto& [dot, version] : siblings)
        latest = std::max(latest, version.written);
    return latest;
}

uint64_t Versions::digest() const {
    wire::Writer out;
    const auto add = [&out](crdt::Dot dot) {
        out.u64(dot.actor.member.value).u64(dot.actor.epoch).u64(dot.counter);
    };
    out.varint(siblings.size());
    for (const auto& [dot, version] : siblings) {
        add(dot);
        out.u64(version.written.value).u64(version.expires.value).u8(version.value.has_value());
        if (version.value) out.bytes(*version.value);
    }
    for (const auto& [actor, counter] : seen.counters())
        add({actor, counter});
    return stable_hash(out.view()) | 1;
}

}  // namespace asterias::quorum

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
