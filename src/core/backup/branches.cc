#include "core/backup/branches.h"

#include <algorithm>

namespace asterias::backup {
namespace {

constexpr int kDrawnBits = 32;

// Shifts rise, so the forgotten ones are below all that a full lineage has.
bool covers(const stream::Lineage& lineage, const stream::Stamp& stamp) {
    return lineage.has(stamp) ||
           (lineage.is_full() &&
            stamp.author < std::ranges::min(lineage.stamps, {}, &stream::Stamp::author).author);
}

}  // namespace

uint64_t drawn_shift_after(uint64_t before, uint64_t random) {
    return (((before >> kDrawnBits) + 1) << kDrawnBits) | (random >> kDrawnBits);
}

bool is_drawn(uint64_t shift) { return shift >> kDrawnBits != 0; }

uint64_t chunk_numbers_of(uint64_t shift) { return is_drawn(shift) ? shift << kDrawnBits : 0; }

bool is_one_history(const stream::Lineage& a, const stream::Lineage& b) {
    return a.stamps.empty() || b.stamps.empty() || covers(a, b.stamps.back()) ||
           covers(b, a.stamps.back());
}

bool has_foreign(const stream::Lineage& own, const std::set<SegmentName>& segments) {
    stream::Stamp last;
    for (const SegmentName& name : segments) {
        const stream::Stamp stamp{name.shift, name.number};
        // A stamp repeats if the memory of the machines was copied too.
        if (!covers(own, stamp) || std::exchange(last, stamp) == stamp) return true;
    }
    return false;
}

}  // namespace asterias::backup
