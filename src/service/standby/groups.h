// service/standby/groups.h: gives the orders of one claim to the groups of this site, and applies
// the recorded moment in all of them.
#pragma once

#include "core/standby/orders.h"
#include "service/standby/claim.h"

namespace asterias::standby {

// Gives the orders of one claim to the groups of this site, and remembers what they have reported.
// Threading: shard 0. The object and the claim outlive the tasks.

// All groups of the catalogue but `system`, with the copies of `ap` keyspaces.
std::vector<GroupId> data_groups(const catalogue::Catalogue& catalogue);

class Groups {
public:
    // Which groups for_each() does without. A copy of an `ap` keyspace has one replica, which is
    // down with its node.
    enum class MayBeDown : uint8_t { None, Copies, Any };

    Groups(Claim& claim, MayBeDown may_be_down) : claim_(claim), may_be_down_(may_be_down) {}

    Claim& claim() const { return claim_; }
    // The reply to the last order, or null if that has failed or there was none.
    const Report* report(GroupId group) const;
    void forget(GroupId group) { reports_.erase(group); }
    // True once a group has refused the claim. A deposed leader may have taken a later one.
    bool is_taken_over() const { return is_taken_over_; }

    // Returns the entry that has the order. Errors: Unavailable (it may take effect), Closed.
    port::Task<Result<LogIndex>> give(GroupId group, Order order);
    // Makes sure that the group follows, and that its report is known. Errors: as give().
    port::Task<Result<>> enlist(GroupId group);

    // Runs `work` for each group, several at a time, and returns the first error. A group that may
    // be down causes no error, and is left out for some seconds after a failure.
    using Work = std::function<port::Task<Result<>>(GroupId)>;
    port::Task<Result<>> for_each(std::vector<GroupId> groups, Work work);

private:
    port::Task<Result<>> work_off(std::vector<GroupId>& left, const Work& work);
    bool may_be_down(GroupId group) const;

    Claim& claim_;
    const MayBeDown may_be_down_;
    std::map<GroupId, Report> reports_;
    std::map<GroupId, Instant> left_out_until_;
    bool is_taken_over_ = false;
};

// Applies the recorded moment in all groups, and adopts its keyspaces.
// It needs nothing of the primary, and goes on wherever an earlier attempt has ended.
// Threading: shard 0.

// `groups` outlives the task. Errors: those of Groups::give() and Claim::store().
port::Task<Result<>> finish_moment(Groups& groups);

}  // namespace asterias::standby
