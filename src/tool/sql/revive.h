// tool/sql/revive.h: starts PostgreSQL again in a cluster that has the names and the backups of its
// servers, but not their replicas, as after a restore or the promotion of a standby site. Each
// server keeps its settings, parameters, passwords and outboxes. Threading: one thread.
#pragma once

#include <span>

#include "client/files/files.h"
#include "core/stream/types.h"
#include "tool/sql/sql.h"

namespace asterias::sql {

// Adds the last WAL of a moment to the files of the cluster. Errors: those of client/link.h.
Result<> store_rests(app::FileClient& files, std::span<const stream::WalPosition> wal);

struct Revival {
    std::vector<std::string> servers;  // those that run again
    std::vector<std::string> notes;    // why others do not, and what to do; not printed yet
};
// For the end of a restore. Requires: store_rests() is done. If `may_have_replicas`, because the
// backup is of this same cluster, the servers are only named in notes.
SqlOutcome<Revival> revive_restored(const app::RedisDoors& doors, const app::Caller& caller,
                                    bool may_have_replicas);
// Fails if a server has no primary, as after an interruption of revive_restored().
SqlOutcome<> expect_revived(const app::RedisDoors& doors, const app::Caller& caller);
// For a promotion at the moment that has `wal`. A repeated call finishes an interrupted one, and
// leaves the servers that run again alone. Returns the names of the servers that it has started.
SqlOutcome<std::vector<std::string>> revive(const app::AccessOptions& access,
                                            const app::Caller& caller,
                                            std::span<const stream::WalPosition> wal);

}  // namespace asterias::sql
