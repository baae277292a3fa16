// service/ap/all_keys.h: the commands on all keys of a ring. Each goes to all copies that can be
// reached, and is refused if some keys may have no copy among them.
//
// 1. SCAN and KEYS show what any copy has.
// 2. DBSIZE divides the keys of all copies by N. That is exact while all copies answer and agree.
// 3. A flush leaves tombstones, so it takes time, and goes on as long as it makes progress.
#pragma once

#include "service/ap/quorums.h"

namespace asterias::ap {

// `links` outlives the task.
port::Task<kv::Reply> run_on_all_keys(Links& links, ViewPtr view, kv::Command command,
                                      Instant deadline);

}  // namespace asterias::ap
