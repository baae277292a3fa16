// core/standby/record.h: the key `standby` of the group `system`. Storing a moment here commits it:
// all groups have staged it, so any node can apply it without the primary. Threading: values.
#pragma once

#include <optional>
#include <string_view>

#include "core/stream/lineage.h"
#include "core/stream/types.h"

namespace asterias::standby {

inline constexpr std::string_view kRecordKey = "standby";

// The batches of a group up to `batch` lead to the entry `index` of the primary's group.
struct Mark {
    GroupId group;
    LogIndex index;
    uint64_t batch = 0;
    WIRE_FIELDS(group, index, batch)
};

struct Record {
    enum class Stage : uint8_t { Following, Promoting, Promoted };

    uint64_t epoch = 0;    // rises whenever a node begins to give orders
    uint64_t pairing = 0;  // the epoch in which a former primary began to follow
    Stage stage = Stage::Following;
    KeyspaceId first_unused{};  // this site has deleted the groups below it that it does not list
    std::optional<stream::Moment> moment{};
    Bytes catalogue{};        // the primary's at that moment, by kept_of() in keyspaces.h
    bool is_adopted = false;  // this site's catalogue has its keyspaces
    // A copy of an `ap` keyspace keeps an earlier mark while it is down at either site.
    std::vector<Mark> marks{};
    Bytes fork{};                 // the result of the promotion
    std::vector<GroupId> late{};  // the groups that were down when the site began to take writes
    stream::Lineage seen{};       // the primary's stamps, which cover all that is staged

    const Mark* mark_of(GroupId group) const {
        const auto found = std::ranges::find(marks, group, &Mark::group);
        return found == marks.end() ? nullptr : &*found;
    }
    WIRE_FIELDS(epoch, pairing, stage, first_unused, moment, catalogue, is_adopted, marks, fork,
                late, seen)
};

// After a planned switch, the closed groups of the old primary equal those of the new one at these
// positions of the new one's logs.
struct Fork {
    stream::Moment moment{};  // with those positions, and without WAL
    WIRE_FIELDS(moment)
};

}  // namespace asterias::standby
