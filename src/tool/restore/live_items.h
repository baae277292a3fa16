// tool/restore/live_items.h: reads a keyspace back from the cluster, and compares it with what was
// loaded. Errors: as for BackupCluster. Threading: one thread.
#pragma once

#include <functional>

#include "tool/backup/backup_cluster.h"

namespace asterias::app {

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
