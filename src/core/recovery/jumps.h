// core/recovery/jumps.h: how a facet notices that a recovery has taken its group back in time.
// A recovery writes no record, but it moves the index of the log far ahead.
#pragma once

#include <algorithm>

#include "core/recovery/plan.h"
#include "core/store/record.h"

namespace asterias::recovery {

// The multiples of kIndexJump that recoveries have passed since a record got the version `stored`,
// or 0. A recovery passes at least two of them at once, and writes pass one at a time.
inline int64_t jumps_between(kv::Revision stored, kv::Revision now) {
    const auto multiples = [](kv::Revision revision) {
        return static_cast<int64_t>((revision.value >> kv::kRevisionBits) / kIndexJump);
    };
    const int64_t passed = multiples(now) - multiples(stored);
    return passed >= 2 ? passed : 0;
}

// The time by which a restore raises numbers: from the year 2026 on, and at most about 60 years.
inline int64_t clock_ms_for_jumps(int64_t now_ms) {
    return std::clamp<int64_t>(now_ms - 1'767'225'600'000, 0, 2'000'000'000'000);
}

}  // namespace asterias::recovery
