#include "core/dynamo/versions.h"

#include <algorithm>

#include "base/hash.h"
#include "base/mutant.h"
#include "wire/writer.h"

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
