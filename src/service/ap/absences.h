// service/ap/absences.h: what a shard concludes from the times at which copies come and go.
//
// 1. A copy that is not connected yet is not unreachable. It is *awaited* for kTryingTime after the
//    shard has started or has stood still, and after its connection broke. A node that falls silent
//    is not awaited, because the failure detector has waited for it already.
// 2. For kCatchingUp after a copy has returned, or the shard has stood still, either side may lack
//    writes of the other.
// Threading: one shard, which tells it the time.
#pragma once

#include <map>
#include <optional>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::ap {

// Longer than one attempt to connect, with its handshake and the first beat.
inline constexpr Duration kTryingTime = seconds(2);
inline constexpr Duration kCatchingUp = seconds(60);

enum class Presence : uint8_t {
    Up,
    Unconnected,  // and not suspected
    Silent,       // its node is suspected, or it has failed an order lately
    Lost,         // its node no longer has its directory
};

class Absences {
public:
    // At every tick of the shard.
    void tick(Instant now);
    // `absent` has all copies that are not up.
    void look(Instant now, const std::map<KeyspaceId, Presence>& absent);
    void expect_stale_copies(Instant now) { stale_until_ = now + kCatchingUp; }

    // These two also hold for what has happened since the last tick and the last look.
    bool is_awaited(Instant now, KeyspaceId copy, Presence presence) const;
    // Requires: the copy is up.
    bool may_be_stale(Instant now, KeyspaceId copy) const;

private:
    struct Absence {
        Presence presence;
        Instant since;
    };

    bool has_stood_still(Instant now, Duration time) const {
        return !last_tick_ || now - *last_tick_ >= time;
    }

    std::map<KeyspaceId, Absence> absent_;
    std::optional<Instant> last_tick_;
    Instant trying_until_, stale_until_;
};

}  // namespace asterias::ap
