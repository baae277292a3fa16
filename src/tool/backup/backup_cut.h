// tool/backup/backup_cut.h: opens views of several groups at one moment (core/store/items.h).
// Threading: one caller. The groups are asked in parallel threads, to keep the write pause short.
#pragma once

#include <functional>

#include "tool/backup/backup_cluster.h"

namespace asterias::app {

// Gives each of `views` a new number, and opens it. Writes are paused for at most `lease`.
// `meanwhile` runs during the pause, so its work belongs to the same moment.
// Errors: Cancelled, with the reason. The views are then closed, and a retry may succeed.
Result<> open_at_one_moment(const Link& link, std::span<FrozenView> views, Duration lease,
                            const std::function<Result<>()>& meanwhile);

}  // namespace asterias::app
