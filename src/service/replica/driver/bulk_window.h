// service/replica/driver/bulk_window.h: bounds the bytes that the bulk groups of a shard have
// proposed and not yet committed. Each further entry of these groups waits behind those bytes.
// 1. A group may propose while the window has room. One entry may pass the bound.
// 2. Groups that wait take turns. A group with only small commands does not wait.
// 3. The bytes of a group that commits nothing for kStuckAfter count only against that group.
// 4. While a new replica is filled, a flood also has a limit on its rate (flood_limit.h).
// Threading: one shard.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "base/byte_window.h"
#include "base/ids.h"
#include "base/time.h"
#include "service/replica/driver/flood_limit.h"

namespace asterias::replica {

class BulkWindow {
public:
    static constexpr Duration kStuckAfter = milliseconds(500);
    static constexpr size_t kSmallBytes = size_t{32} * 1024;

    explicit BulkWindow(size_t bytes_max) : window_(bytes_max) {}

    // The group has so many bytes under way now.
    void note(GroupId group, size_t bytes, Instant now) {
        if (bytes == 0 && !shares_.contains(group)) return;
        Share& share = shares_.try_emplace(group, Share{0, now}).first->second;
        const size_t before = std::exchange(share.bytes, bytes), kept = std::min(before, bytes);
        if (bytes < before) {
            window_.passed(before - bytes, now);
            share.advanced = now;
        }
        if (bytes == 0) shares_.erase(group);
        limit_.note(bytes - kept, before - kept, advancing_bytes(now), now);
    }
    // A group of this shard is filling a new replica.
    void note_copy(Instant now) { limit_.note_copy(now); }
    // `queued_bytes` are those of the commands that the group has to evaluate. Returns false if the
    // group must wait for its turn, or for its own commits.
    bool admits(GroupId group, size_t queued_bytes, Instant now) {
        const auto own = shares_.find(group);
        const size_t own_bytes = own == shares_.end() ? 0 : own->second.bytes;
        if (own_bytes + queued_bytes <= kSmallBytes) return true;
        if (own_bytes >= window_.bytes()) {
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
        if (waiting_.empty() || !limit_.admits(now)) return {};
        return advancing_bytes(now) < window_.bytes() ? waiting_.front() : GroupId();
    }

private:
    struct Share {
        size_t bytes;
        Instant advanced;
    };
    size_t advancing_bytes(Instant now) const {
        size_t bytes = 0;
        for (const auto& [group, share] : shares_)
            if (now - share.advanced < kStuckAfter) bytes += share.bytes;
        return bytes;
    }

    ByteWindow window_;
    FloodLimit limit_;
    std::map<GroupId, Share> shares_;
    std::deque<GroupId> waiting_;
};

}  // namespace asterias::replica
