// core/recovery/jumps.h: how a facet notices that a recovery has taken its group back in time.
// A recovery writes no record, but it moves the index of the log far ahead.
#pragma once

#include <algorithm>

#include "core/recovery/plan.h"
#include "core/store/record.h"

namespace asterias::recovery {

// Returns how many multiples of kIndexJump recoveries have skipped since revision `stored`, or 0. A
// recovery skips at least two multiples at once, while writes pass only one at a time.
inline int64_t jumps_between(kv::Revision stored, kv::Revision now) {
    const auto multiples = [](kv::Revision revision) {
        return static_cast<int64_t>((revision.value >> kv::kRevisionBits) / kIndexJump);
    };
    const int64_t passed = multiples(now) - multiples(stored);
    return passed >= 2 ? passed : 0;
}

// Returns the milliseconds since 2026, capped at about 60 years. A restore raises numbers by them.
inline int64_t clock_ms_for_jumps(int64_t now_ms) {
    return std::clamp<int64_t>(now_ms - 1'767'225'600'000, 0, 2'000'000'000'000);
}

}  // namespace asterias::recovery
