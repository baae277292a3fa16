// core/collection/striping.h: records over how many groups the partitions of a topic, or the chunks
// of blobs, are spread (docs/internals/adr/0059-a-group-for-each-core.md).
// 1. The items are partitions or blobs, and have rising numbers. A step applies to all items from
//    its number on. Items before the first step use kBulkGroupsLeast groups.
// 2. Steps are only added for items that do not exist yet, so no item ever changes its groups.
// Threading: values.
#pragma once

#include <algorithm>
#include <vector>

#include "core/store/facet.h"
#include "wire/members.h"

namespace asterias::kv {

struct Striping {
    struct Step {
        uint64_t from = 0, groups = kBulkGroupsLeast;
        bool operator==(const Step&) const = default;
        WIRE_FIELDS(from, groups)
    };
    std::vector<Step> steps{};  // both members rise

    // Returns the step that applies to an item. Its groups are valid even if the bytes were bad.
    Step step_of(uint64_t item) const {
        const auto next = std::ranges::upper_bound(steps, item, {}, &Step::from);
        if (next == steps.begin()) return {};
        const Step& step = *std::prev(next);
        return {step.from, std::clamp<uint64_t>(step.groups, kBulkGroupsLeast, kBulkGroupsMax)};
    }
    size_t groups_of(uint64_t item) const { return step_of(item).groups; }
    // Lets the items from `from` on use `groups` groups, and returns false if they use at least as
    // many already. Requires: none of these items exists yet.
    bool widen(uint64_t from, size_t groups) {
        if (groups <= groups_of(from)) return false;
        steps.push_back({from, groups});
        return true;
    }

    bool operator==(const Striping&) const = default;
    WIRE_FIELDS(steps)
};

}  // namespace asterias::kv
