#include "service/ap/absences.h"

namespace asterias::ap {
namespace {

// After so long a standstill, other nodes may have suspected this one, and written without it.
constexpr Duration kMissedAfter = milliseconds(250);
// After so long, they may have closed their connections to it.
constexpr Duration kDisconnectedAfter = seconds(1);

}  // namespace

void Absences::tick(Instant now) {
    if (has_stood_still(now, kMissedAfter)) expect_stale_copies(now);
    if (has_stood_still(now, kDisconnectedAfter)) trying_until_ = now + kTryingTime;
    last_tick_ = now;
}

void Absences::look(Instant now, const std::map<KeyspaceId, Presence>& absent) {
    if (std::erase_if(absent_, [&](const auto& entry) { return !absent.contains(entry.first); }))
        expect_stale_copies(now);
    for (const auto& [copy, presence] : absent) {
        Absence& known = absent_.try_emplace(copy, Absence{presence, now}).first->second;
        if (known.presence != presence) known = {presence, now};
    }
}

bool Absences::is_awaited(Instant now, KeyspaceId copy, Presence presence) const {
    if (presence == Presence::Up || presence == Presence::Lost) return false;
    if (now < trying_until_ || has_stood_still(now, kDisconnectedAfter)) return true;
    if (presence != Presence::Unconnected) return false;
    const auto known = absent_.find(copy);
    return known == absent_.end() || known->second.presence != presence ||
           now < known->second.since + kTryingTime;
}

bool Absences::may_be_stale(Instant now, KeyspaceId copy) const {
    return now < stale_until_ || has_stood_still(now, kMissedAfter) || absent_.contains(copy);
}

}  // namespace asterias::ap
