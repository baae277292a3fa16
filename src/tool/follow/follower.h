// tool/follow/follower.h: keeps the cluster equal to one shard until the user stops it.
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
        std::string shortfall{};  // why the cluster may lack writes, or empty
        bool is_scanned = false, is_still_written = false;
        uint64_t copies = 0, copied_keys = 0, evicted = 0, offset = 0;
        RelayCounts counts{};

        // Adds the ending of another shard.
        void add(const Ending& other);
        Summary summary() const;
    };
    struct Task {
        Shards& shards;
        size_t index = 0;
        StopAsked stop_asked{};
        std::string followed{};  // the Redis whose keys the cluster holds, if no mark names it
        // If it is set, the caller deletes all keys for the first copy. The function is called when
        // the snapshot has been checked, and returns after the deletion, or after a stop.
        std::function<void()> await_empty{};
    };

    // What is passed by reference outlives it.
    Follower(Task task, Link& link, const TransferOptions& options, const Caller& caller);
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
    Result<> clear();
    Ending ending(std::string shortfall) const;
    Source& source() const { return task_.shards.primary(task_.index); }

    Task task_;
    Target target_;
    const TransferOptions& options_;
    const Caller& caller_;
    Ending done_;
    std::map<std::string, uint64_t> evicted_by_node_;  // as last read, by address
    std::optional<Spool::Clock::time_point> lost_since_;
    std::optional<Spool::Clock::time_point> last_session_since_;  // the one after the stop
};

}  // namespace asterias::app::follow
