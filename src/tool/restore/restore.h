// tool/restore/restore.h: loads keyspaces into a cluster. The groups store all the state of a
// restore (core/catalogue/restore.h). The first group, `default` in a full restore, closes to
// clients first and opens last. It is sealed before any other group opens, so a later run can tell
// a restored keyspace from one that clients filled. Threading: one thread.
#pragma once

#include <functional>

#include "tool/backup/backup_cluster.h"
#include "tool/restore/parts.h"

namespace asterias::app {

// Reads a keyspace back from the cluster, and compares it with what was loaded. Errors: as for
// BackupCluster. Threading: one thread.

// Passes the items of each group to `take`, until it returns false.
Result<> read_live(BackupCluster& cluster, const LiveKeyspace& keyspace,
                   const std::function<bool(const kv::Item&)>& take);

// A digest of the items of a keyspace that does not depend on the order of its keys.
class Fingerprint {
public:
    void add(const kv::Item& item);
    uint64_t items() const { return items_; }
    bool operator==(const Fingerprint& other) const {
        return items_ == other.items_ && sum_ == other.sum_;
    }

private:
    uint64_t items_ = 0, sum_ = 0;
    uint64_t owner_ = 0;  // the hash of the key whose elements follow
};

}  // namespace asterias::app

namespace asterias::app::loading {

// Checks for anything that would prevent the restore, and changes nothing. Notes in `parts` what
// the cluster has of them, and fills the job's outlook. Errors: Conflict, with all obstacles.
Result<> check(RestoreJob& job, std::vector<Part>& parts);
Result<> check_size(const kv::Item& item, const Link::Cluster& limits);
// Fails if clients have written into `default`. A whole restore would then fail its check().
Result<> check_default(BackupCluster& cluster);
// Requires: check() has passed. Calls `before_opening` when only the first group is still closed,
// so a later run repeats that call if it fails.
Result<> load(RestoreJob& job, std::vector<Part>& parts,
              const std::function<Result<>()>& before_opening);

}  // namespace asterias::app::loading
