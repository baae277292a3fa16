// core/recovery/jumps.h: how a facet notices that a recovery has taken its group back in time.
// A recovery writes no record, but it moves the index of the log far ahead.
#pragma once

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

}  // namespace asterias::recovery
