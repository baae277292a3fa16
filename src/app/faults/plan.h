// app/faults/plan.h: the faults of one node, and the lines of the file that lists them.
//
//   HOST:PORT...               the links to these peer ports are cut
//   delay HOST:PORT TIME       a round trip on that link takes this much longer
//   throttle HOST:PORT SIZE    each direction of that link carries this much in a second
//   clock [-]TIME              the wall clock is ahead or behind
//   slow-disk TIME             each sync takes this much longer
//   fill-disk                  the disk has no space
//   # TEXT                     a comment
//
// Threading: pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/time.h"

namespace asterias::faults {

struct LinkPlan {
    bool is_cut = false;
    Duration round_trip{};
    uint64_t bytes_per_second = 0;  // 0 for no limit
};

struct Plan {
    std::map<std::string, LinkPlan> links;  // by HOST:PORT
    Duration clock_shift{}, sync_delay{};
    bool is_disk_full = false;

    LinkPlan link_to(const std::string& address) const;
};

// Errors: InvalidArgument, with the line.
Result<Plan> parse_plan(std::string_view text);

}  // namespace asterias::faults
