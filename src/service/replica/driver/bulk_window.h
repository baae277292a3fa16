// service/replica/driver/bulk_window.h: bounds the bytes that the bulk groups of a shard have
// proposed and not yet committed. The writes of all other groups wait behind these bytes: on the
// connections, in the journal's syncs and in the turns of the loop.
// 1. A group may propose while fewer than `bytes_max` are under way. One entry may pass the bound.
// 2. Groups that wait take turns.
// 3. The bytes of a group that commits nothing for kStuckAfter count only against that group.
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

    explicit BulkWindow(size_t bytes_max) : bytes_max_(bytes_max) {}

    // The group has so many bytes under way now.
    void note(GroupId group, size_t bytes, Instant now) {
        if (bytes == 0) return void(shares_.erase(group));
        Share& share = shares_.try_emplace(group, Share{bytes, now}).first->second;
        if (bytes < std::exchange(share.bytes, bytes)) share.advanced = now;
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
        if (waiting_.empty()) return {};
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
};

}  // namespace asterias::replica
