// core/standby/keyspaces.h: how the catalogue of a standby (`own`) follows that of its primary
// (`source`). Both have the same keyspaces, numbers, users and settings. The standby keeps its own
// nodes, and decides by itself how many replicas a group has and where they are.
//
// Each change returns `own` with the same generation if there is nothing to change.
// Threading: pure functions.
#pragma once

#include <optional>
#include <string_view>

#include "core/catalogue/catalogue.h"
#include "core/stream/lineage.h"
#include "core/stream/types.h"

namespace asterias::standby {

// The key `standby` of the group `system`. Storing a moment here commits it:
// all groups have staged it, so any node can apply it without the primary. Threading: values.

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

// Returns the bytes of what the functions below need of a source, apart from with_users_of().
Bytes kept_of(catalogue::Catalogue source);

// Takes the users and the settings.
catalogue::Catalogue with_users_of(const catalogue::Catalogue& own,
                                   const catalogue::Catalogue& source);

// Adds the groups that `own` lacks, so that they can stage. They are in the state Founding, in
// which no command goes to them. `nodes` are the connected ones, and `first_unused` is as in
// Record.
// Errors: Conflict (this site has deleted one of the groups), Unavailable (no active node), Limit.
Result<catalogue::Catalogue> with_groups_of(const catalogue::Catalogue& own,
                                            const catalogue::Catalogue& source,
                                            KeyspaceId first_unused,
                                            const std::vector<catalogue::Birth>& nodes);

// Takes the keyspaces and the era, and drops all other groups. Requires: with_groups_of() before.
catalogue::Catalogue with_keyspaces_of(const catalogue::Catalogue& own,
                                       const catalogue::Catalogue& source);

// The same for a promotion. The revisions that clients see go on above those of the primary. After
// a forced one, these and all other numbers jump over what the primary may have used since.
catalogue::Catalogue promoted(const catalogue::Catalogue& own, const catalogue::Catalogue& source,
                              const Record& record, bool is_forced);

}  // namespace asterias::standby
