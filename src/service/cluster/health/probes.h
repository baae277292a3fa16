// service/cluster/health/probes.h: runs the checks of GET /livez and /readyz (checks.h).
// Threading: shard 0; `access` outlives the tasks.
#pragma once

#include <map>
#include <set>

#include "core/recovery/holdings.h"
#include "service/cluster/access.h"
#include "service/cluster/health/checks.h"
#include "service/cluster/health/findings.h"

namespace asterias::node {

class Assessor;

// Judges whether the replicas of a node have caught up, so that another node may stop. Pure.
// 1. A voter has caught up when it has applied what its group had committed at this look, or at a
//    look a few seconds earlier. Under load, no follower ever has the newest entry.
// 2. That verdict stays. Otherwise an overload would take all nodes out of service at once.
// 3. A group without a leader holds a node back only if its log lacks committed entries.
class CatchUp {
public:
    // Returns a sentence for each replica that is behind. `reports` are from the nodes that answer,
    // including this one, and are older than the scene.
    std::vector<std::string> look(const Scene& scene,
                                  const std::vector<recovery::Holdings>& reports, Instant now);
    // Whether no further look is needed.
    bool is_complete() const { return is_complete_; }

    // The same for the data outside the groups, once look() has found nothing. `lack` is from
    // survival::lack_on(). The wait has a limit, because a rebuild can take days.
    std::string look_outside(std::string lack, Instant now);
    bool is_complete_outside() const { return is_complete_outside_; }

private:
    std::set<GroupId> caught_up_;
    std::map<GroupId, LogIndex> commits_;  // of the leaders, at the last look
    Instant looked_at_{};
    bool is_complete_ = false;
    std::optional<Instant> first_look_outside_;
    bool is_complete_outside_ = false;
};

// Whether all event loops take a turn now.
port::Task<std::vector<Check>> check_live(ClusterAccess& access);
// The same, and whether this node would serve a client now: the leader of every keyspace is asked
// for one small read.
port::Task<std::vector<Check>> check_ready(ClusterAccess& access);
// Whether this node runs, reaches a majority, and has caught up since it last lacked one. It leaves
// out what would fail on all nodes at once, such as one unavailable keyspace or full disks.
// The references outlive the task. `catch_up` is the same for all calls, which run one at a time.
port::Task<std::vector<Check>> check_node(ClusterAccess& access, Assessor& assessor,
                                          CatchUp& catch_up);

}  // namespace asterias::node
