// tool/follow/follower.h: keeps the cluster equal to a Redis until the user stops it.
//
// It asks Redis for the writes behind the position that the cluster has stored. If Redis no longer
// has them, it replaces all keys by a snapshot. It connects again if it loses Redis. If that
// happens at the stop, it connects once more for the writes that are missing.
// Errors: those of Source and Target. Threading: one thread.
#pragma once

#include "tool/follow/relay.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::follow {

class Follower {
public:
    struct Ending {
        Summary summary;
        bool is_complete = false;
    };

    // What is passed by reference outlives it.
    Follower(Source& source, Link& link, const TransferOptions& options, const Caller& caller,
             StopAsked stop_asked);
    Result<Ending> run();

private:
    // One connection to Redis, from PSYNC to the end.
    Result<Ending> session();
    Result<std::unique_ptr<Replication>> connect();
    Result<> check_may_replace();
    Result<> announce_copy();
    // Returns the database that the stream has selected behind the snapshot.
    Result<uint64_t> copy(const TransferFile& snapshot);
    Result<Ending> copy_by_scan(const std::string& refusal);
    // Adds what the nodes have evicted since they were last asked.
    Result<> count_evictions();
    Ending ending(const char* method, bool is_complete, const std::string& verdict,
                  bool is_still_written = false) const;

    Source& source_;
    Target target_;
    const TransferOptions& options_;
    const Caller& caller_;
    const StopAsked stop_asked_;
    std::string followed_;  // the Redis whose keys the cluster holds, or empty
    uint64_t copies_ = 0, copied_keys_ = 0;
    RelayCounts counts_;
    std::map<std::string, uint64_t> evicted_by_node_;  // as last read, by address
    uint64_t evicted_ = 0;
    std::optional<Spool::Clock::time_point> lost_since_;
    std::optional<Spool::Clock::time_point> last_session_since_;  // the one after the stop
};

}  // namespace asterias::app::follow
