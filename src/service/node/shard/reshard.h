// service/node/shard/reshard.h: starts a directory with another number of shards. The engine is
// shared, but the log of a group is in the journal of shard (group mod shards). So the logs are
// copied into a new set of journals, which is read back and compared. Storing the identity then
// switches to that set in one step, and the other set is deleted. A crash leaves one whole set.
#pragma once

#include "port/shard.h"
#include "service/node/identity/identity.h"
#include "service/node/shard/options.h"

namespace asterias::node {

// Before any journal is open. Returns the identity that it has stored. Errors: those of
// journal::open(), and NoSpace. The directory then still starts with the old number.
port::Task<Result<Identity>> reshard(port::Shard& shard, const Options& options, Identity identity,
                                     uint32_t shards, Log log);
// Deletes the journals of a change that was interrupted, before or after the switch.
port::Task<Result<void>> drop_other_journals(port::Disk& disk, std::string directory,
                                             uint32_t journal_set);

}  // namespace asterias::node
