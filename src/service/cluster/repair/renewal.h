// service/cluster/repair/renewal.h: a node whose journal or engine is damaged takes its own place
// in a new life, as an empty directory would (ADR 0036).
// 1. A sponsor confirms that every group has a healthy quorum without this node.
// 2. The file `renewal` records the decision. From then on each start continues here.
// 3. The sponsor removes the copies of the node from their groups, and gives it a new life.
// 4. Only then the files move into a folder `set-aside-N`, and a new identity is written.
// No file is deleted. Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/limits.def"
#include "service/node/identity/store.h"

namespace asterias::node {

inline constexpr std::string_view kSetAsidePrefix = "set-aside-";

// The folder for the next renewal. `disk` outlives the task. Errors: Conflict (kSetAsideMax).
port::Task<Result<std::string>> free_folder(port::Disk& disk, std::string directory);
// Step 2. `shard` outlives the task.
port::Task<Result<void>> decide_renewal(port::Shard& shard, std::string directory, std::string why);

// Before the node opens its engine and journals. Does nothing unless Options::damage is set or a
// renewal was decided. The references outlive the task. Errors: Corrupt (the damage, and why it was
// not repaired), and those of the disk.
port::Task<Result<void>> renew_if_damaged(ClusterAccess& access, IdentityStore& store,
                                          const Options& options, uint32_t shards, Log log);

}  // namespace asterias::node
