// service/cluster/keyspaces/transactions.h: asks the leaders of all groups for their transactions
// in doubt. Threading: shard 0.
#pragma once

#include "service/cluster/keyspaces/usage.h"
#include "wire/admin/transactions.h"

namespace asterias::node {

// Leaves out those that are just running. `access` outlives the task. Errors: Closed.
port::Task<Result<admin::TransactionList>> list_transactions(ClusterAccess& access,
                                                             MayRead may_read);

}  // namespace asterias::node
