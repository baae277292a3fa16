// tool/follow/compare.h: asterias import redis:// --compare, which reads both sides and changes
// nothing. An import may lag, so a key that differs is read again a few times before it is listed.
// Errors: those of Source and Link. Threading: one thread.
#pragma once

#include "tool/follow/shards.h"
#include "tool/transfer/transfer_ledger.h"
#include "tool/transfer/transfer_link.h"

namespace asterias::app::follow {

// Prints the result. Returns kDone, or kCheckFailed if the two sides differ.
Result<int> compare(Shards& shards, Link& link, const Caller& caller);

// Checks that the cluster has the libraries of each shard, and as many keys as the shard reports.
// If a number differs, it compares the keys, and adds the differences to the ledger. Returns the
// number of the cluster's keys, or nothing if Redis reports none.
Result<std::optional<uint64_t>> count_both(Shards& shards, Link& link, const Caller& caller,
                                           Ledger& ledger);

}  // namespace asterias::app::follow
