// service/node/shard/floods.h: finds the groups that send so many bytes that the entries of other
// groups would wait behind them on a connection. Pure.
#pragma once

#include <map>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::node {

class Floods {
public:
    // A group that sends kBytes within kPeriod counts as a flood for the next kHold.
    static constexpr size_t kBytes = size_t{1024} * 1024;
    static constexpr Duration kPeriod = milliseconds(100), kHold = seconds(2);

    // Counts bytes that the group sends now, and returns whether the group is a flood.
    bool add(GroupId group, size_t bytes, Instant now) {
        if (now >= period_ends_) {
            period_ends_ = now + kPeriod;
            std::erase_if(groups_, [now](const auto& one) { return one.second.until <= now; });
            for (auto& [id, sent] : groups_)
                sent.bytes = 0;
        }
        Sent& sent = groups_[group];
        if (sent.bytes += bytes; sent.bytes >= kBytes) sent.until = now + kHold;
        return now < sent.until;
    }

private:
    struct Sent {
        size_t bytes = 0;
        Instant until;
    };
    std::map<GroupId, Sent> groups_;
    Instant period_ends_;
};

}  // namespace asterias::node
