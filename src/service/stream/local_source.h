// service/stream/local_source.h: the stream of this cluster. It works on every node, because it
// asks the leader of `system` for moments, and any replica for entries and rows.
// Threading: shard 0.
#pragma once

#include <memory>

#include "base/log.h"
#include "base/metrics.h"
#include "service/stream/source.h"

namespace asterias::fragment {
class Service;
}  // namespace asterias::fragment
namespace asterias::node {
class CallTable;
class ClusterAccess;
}  // namespace asterias::node

namespace asterias::stream {

// How the moments are going, as the leader of `system` sees it.
struct MomentStatus {
    uint64_t taken = 0, missed = 0;  // by this leader
    uint64_t missed_in_a_row = 0;
    int64_t age_ms = 0;      // of the newest moment, or else of this leader's first attempt
    std::string why_missed;  // a sentence about the latest miss, or empty after a success
    WIRE_FIELDS(taken, missed, missed_in_a_row, age_ms, why_missed)
};

class LocalSource final : public Source {
public:
    // Adds its handlers to `calls`. The referenced objects outlive this one.
    LocalSource(node::ClusterAccess& access, node::CallTable& calls, fragment::Service& fragments,
                Registry& registry, Log log);
    ~LocalSource() override;

    // Spawns the task that takes moments while this node leads `system` and the catalogue names a
    // reader (core/stream/readers.h). Requires: the shards are open.
    void start();
    // `wal` outlives the tasks of the node. Without it, moments have no WAL positions.
    void set_wal_source(WalSource& wal);
    WalSource* wal_source() const;

    port::Task<Result<Run>> entries(GroupId group, LogIndex after, size_t bytes) override;
    port::Task<Result<Slice>> slice(GroupId group, KeyRange range, LogIndex at_least) override;
    port::Task<Result<std::vector<Moment>>> moments(uint64_t after) override;
    void release(Reader reader, const std::vector<Position>& positions) override;

    // Returns a moment that began after this call did, without waiting for the interval to end.
    // Errors: Unavailable, with the reason why none could be taken within a few seconds.
    port::Task<Result<Moment>> fresh_moment();
    port::Task<Result<MomentStatus>> moment_status();

private:
    class Impl;
    const std::unique_ptr<Impl> impl_;
    fragment::Service& fragments_;
};

}  // namespace asterias::stream
