// service/replica/driver/bulk_window.h: bounds the bytes that the bulk groups of a shard have
// proposed and not yet committed. The writes of all other groups wait behind these bytes: on the
// connections, in the journal's syncs and in the turns of the loop.
// 1. A group may propose while fewer than `bytes_max` are under way. One entry may pass the bound.
// 2. Groups that wait take turns.
// 3. The bytes of a group that commits nothing for kStuckAfter count only against that group.
// 4. If other groups have waited for a slow sync, all bulk groups pause. A window's worth of bytes
//    commits between two pauses, so a disk that is always slow starves nobody.
// Threading: one shard.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::replica {

class BulkWindow {
public:
    static constexpr Duration kStuckAfter = milliseconds(200);
    static constexpr Duration kSlowSync = milliseconds(10), kPauseMax = milliseconds(250);
    static constexpr int kPauseSyncs = 4;

    explicit BulkWindow(size_t bytes_max) : bytes_max_(bytes_max) {}

    // The group has so many bytes under way now.
    void note(GroupId group, size_t bytes, Instant now) {
        if (bytes == 0 && !shares_.contains(group)) return;
        Share& share = shares_.try_emplace(group, Share{bytes, now}).first->second;
        if (bytes < share.bytes) {
            committed_ += share.bytes - bytes;
            share.advanced = now;
        }
        share.bytes = bytes;
        if (bytes == 0) shares_.erase(group);
    }
    // A sync of the journal has taken so long while a group that is not bulk was at work.
    void note_shared_sync(Duration sync, Instant now) {
        if (sync < kSlowSync || committed_ < bytes_max_) return;
        committed_ = 0;
        paused_until_ = std::max(paused_until_, now + std::min(kPauseSyncs * sync, kPauseMax));
    }
    // False: the group waits for its turn, or for its own commits.
    bool admits(GroupId group, Instant now) {
        if (const auto own = shares_.find(group);
            own != shares_.end() && own->second.bytes >= bytes_max_) {
            leave(group);
            return false;
        }
        if (std::ranges::count(waiting_, group) == 0) waiting_.push_back(group);
        if (next(now) != group) return false;
        waiting_.pop_front();
        return true;
    }
    // The group waits no longer.
    void leave(GroupId group) { std::erase(waiting_, group); }
    void forget(GroupId group) {
        leave(group);
        shares_.erase(group);
    }
    // The group whose turn it is, or 0.
    GroupId next(Instant now) const {
        if (waiting_.empty() || now < paused_until_) return {};
        size_t bytes = 0;
        for (const auto& [group, share] : shares_)
            if (now - share.advanced < kStuckAfter) bytes += share.bytes;
        return bytes < bytes_max_ ? waiting_.front() : GroupId();
    }

private:
    struct Share {
        size_t bytes;
        Instant advanced;
    };
    const size_t bytes_max_;
    std::map<GroupId, Share> shares_;
    std::deque<GroupId> waiting_;
    size_t committed_ = 0;  // since the last pause began
    Instant paused_until_;
};

}  // namespace asterias::replica
