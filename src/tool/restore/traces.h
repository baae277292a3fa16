// tool/restore/traces.h: tells data from the traces of clients that have only connected. The
// clients of a lost cluster reconnect to the new one at once. A restore ends all sessions in any
// case, so it may delete theirs. Threading: one thread.
#pragma once

#include "tool/backup/backup_cluster.h"

namespace asterias::app::loading {

enum class Holding : uint8_t { Nothing, Traces, Data };

// `group` is one of `keyspace`. Errors: as for BackupCluster.
Result<Holding> holding_of(BackupCluster& cluster, LiveKeyspace keyspace, const LiveGroup& group);

}  // namespace asterias::app::loading
