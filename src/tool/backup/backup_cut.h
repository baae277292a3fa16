// tool/backup/backup_cut.h: opens views of several groups at one moment (core/store/items.h).
// Threading: one thread calls it. It asks the groups from threads of its own, because writers wait.
#pragma once

#include <functional>

#include "tool/backup/backup_cluster.h"

namespace asterias::app {

// Gives each of `views` a new number, and opens it. Writers wait for `lease` at most.
// `meanwhile` runs while they do, so what it does belongs to the same moment.
// Errors: Cancelled, with the reason; the views are closed then, and another try may succeed.
Result<> open_at_one_moment(const Link& link, std::span<FrozenView> views, Duration lease,
                            const std::function<Result<>()>& meanwhile);

}  // namespace asterias::app
