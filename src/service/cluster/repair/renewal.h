// service/cluster/repair/renewal.h: rebuilds a node whose journal or engine is damaged. The node
// replaces itself, as a node with an empty directory would (ADR 0036).
// 1. Another node, the sponsor, confirms that every group has a healthy quorum without this node.
// 2. The file `renewal` records the decision. Every later start resumes from this step.
// 3. The sponsor removes the node's replicas from their groups, and gives it a new life number.
// 4. Only then do the files move into a folder `set-aside-N`, and a new identity is written.
// No file is deleted. Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/limits.def"
#include "service/node/identity/store.h"

namespace asterias::node {

inline constexpr std::string_view kSetAsidePrefix = "set-aside-";

// Picks an unused folder for damaged data. `disk` outlives the task. Errors: Conflict (too many).
port::Task<Result<std::string>> free_folder(port::Disk& disk, std::string directory);
// Records the decision to rebuild the node's data directory. `shard` outlives the task.
port::Task<Result<void>> decide_renewal(port::Shard& shard, std::string directory, std::string why);

// Call this before opening the engine and journals. Does nothing unless Options::damage is set or a
// renewal was decided. The references outlive the task. Errors: Corrupt (names the damage and why
// it was not repaired), and disk errors.
port::Task<Result<void>> renew_if_damaged(ClusterAccess& access, IdentityStore& store,
                                          const Options& options, uint32_t shards, Log log);

}  // namespace asterias::node
