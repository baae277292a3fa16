// service/standby/follower.h: follows the primary under one claim, a round for each moment.
//
// 1. The image of `system` advances to the moment, and this site founds the groups that it lacks.
// 2. Each group stages its entries up to the moment. A new group, or one whose entries the primary
//    has dropped, also stages a copy of its rows. That may take many rounds, and the other groups
//    keep staging meanwhile, so the primary need not keep their entries.
// 3. If all groups are exactly at the moment, it is recorded in `system`, and then applied.
// 4. Nothing is staged before its stamp is recorded (core/stream/lineage.h).
// Threading: shard 0. The object and the references outlive the tasks.
#pragma once

#include "core/standby/orders.h"
#include "service/standby/claim.h"
#include "service/standby/groups.h"
#include "service/standby/mirror.h"
#include "service/stream/source.h"

namespace asterias::standby {

// The catalogue and the pages of users as the primary's group `system` has them. They are small, so
// each follower reads them anew and keeps them in memory.
// Threading: shard 0. The object and the arguments outlive the tasks.
class SystemImage {
public:
    // Returns true if the image is as of this entry, and false if it is newer already.
    // Errors: those of the source; Corrupt.
    port::Task<Result<bool>> advance_to(stream::Source& source, LogIndex entry);
    // The entries up to this one are not needed any more.
    LogIndex position() const { return cursor_.after; }
    // Requires: advance_to() has returned true. Errors: Corrupt, Unsupported.
    Result<catalogue::Catalogue> catalogue() const;
    // Stores the users and settings of `source`, which is catalogue(), in this site.
    port::Task<Result<>> store_users(Claim& claim, const catalogue::Catalogue& source);

private:
    port::Task<Result<>> copy(stream::Source& source, LogIndex at_least);
    Result<> take(const Bytes& key, const Bytes& record);

    Cursor cursor_{.is_copying = true};
    std::map<std::string, Bytes, std::less<>> values_, stored_pages_;  // by user key
};

// What outlives a follower.
struct Tally {
    explicit Tally(Registry& registry);
    void note_moment(const stream::Moment& recorded, std::optional<Instant> when);

    Following shown{};                  // without its lag
    std::optional<Instant> received{};  // when its moment arrived, if it did at this node
    Counter &moments, &staged_bytes, &copies;
};

class Follower {
public:
    Follower(node::ClusterAccess& access, stream::Source& source, stream::Lineage& seen,
             SystemImage& system, Tally& tally, Log log)
        : access_(access),
          source_(source),
          seen_(seen),
          system_(system),
          tally_(tally),
          log_(log) {}

    // Takes the claim, and finishes the moment that an earlier follower has recorded.
    port::Task<Result<>> begin();
    // Takes a few seconds at most, apart from staging a backlog. After an error, another round may
    // be tried unless is_spent().
    port::Task<Result<>> round();
    bool is_spent() const { return is_spent_ || groups_.is_taken_over(); }

private:
    port::Task<Result<>> choose_moment();
    port::Task<Result<>> record_stamps();
    port::Task<Result<>> stage_moment();
    port::Task<Result<>> place_groups(const catalogue::Catalogue& source);
    port::Task<Result<>> stage_group(GroupId group, LogIndex end, Instant copy_until);
    port::Task<Result<>> stage(GroupId group, std::vector<Order> orders);
    port::Task<Result<>> record_and_apply(Bytes source, std::vector<Mark> marks);
    void release() const;
    // An error of the group `system` or of applying ends the use of the claim.
    Result<> vital(Result<> result);

    node::ClusterAccess& access_;
    stream::Source& source_;
    stream::Lineage& seen_;
    SystemImage& system_;
    Tally& tally_;
    Log log_;
    Claim claim_{access_, {site::Phase::Following}};
    Groups groups_{claim_, Groups::MayBeDown::Copies};
    std::optional<stream::Moment> moment_;  // the newest that the source has named
    Instant received_;
    bool has_work_left_ = false;  // a round at the same moment would get further
    bool has_copied_ = false;     // rows, in this round
    bool is_spent_ = false, is_recording_ = false;
};

}  // namespace asterias::standby
