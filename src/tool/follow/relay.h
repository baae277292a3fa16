// tool/follow/relay.h: passes what one connection to Redis delivers on to the cluster: first an RDB
// file, and then the writes in rounds.
#pragma once

#include <set>

#include "tool/follow/replication.h"
#include "tool/follow/source_dump.h"
#include "tool/follow/target.h"
#include "tool/transfer/transfer_report.h"
#include "wire/rdb/file.h"

namespace asterias::app::follow {

// An RDB file on its way into a Target. Unlike the import of a file, it leaves nothing out: later
// writes would build on a key that is missing.
// Errors: those of Target; Conflict for a key that the cluster cannot take. Threading: one thread.

// Receives a key, and how many bytes of the file were read. Its error ends the reading.
using KeyVisitor = std::function<Result<>(const KeyName&, uint64_t)>;

// Reads all of the file, and writes nothing. Errors: also Corrupt.
Result<rdb::FileReader::Rest> check_snapshot(const TransferFile& file, const Link& link,
                                             const KeyVisitor& checked);

// Writes the keys that have not expired, over those that exist.
Result<> load_snapshot(const TransferFile& file, Target& target, const KeyVisitor& loaded);

// Passes the writes of one connection to Redis on to the cluster, in rounds. A round takes what has
// arrived, and ends between two transactions of Redis unless one is too large.
// Errors: those of Replication and Target. Threading: one thread.
struct RelayCounts {
    uint64_t writes = 0;        // commands of Redis
    uint64_t copied_again = 0;  // keys that were in doubt
};

class Relay {
public:
    // All outlive it. Requires: the writes of `replication` begin at target.resume().
    Relay(Source& source, Replication& replication, Target& target, const Caller& caller,
          RelayCounts& counts);

    struct Drained {
        size_t doubts = 0;              // keys that still differ, because Redis keeps changing them
        bool is_still_written = false;  // Redis has made writes since the stop
    };
    // Follows until the user asks for a stop, and then applies all writes that Redis made before.
    Result<Drained> run(const StopAsked& stop_asked);

private:
    // Steps that are read and not applied.
    struct Batch {
        std::vector<Step> steps{};
        size_t bytes = 0;
    };

    Result<> follow(const StopAsked& stop_asked);
    Result<Drained> drain();
    // Reads no command behind `until`. Waits a moment if none has arrived.
    Result<> round(uint64_t until);
    Result<> take(psync::Command command);
    Result<> perform_alone(const Plan& plan);
    Result<> apply();
    Result<> reach(uint64_t offset);
    Result<> reach_present();
    Result<> reach_received();
    Result<> settle_doubts();
    Result<> settle(const Moment& moment);
    void show_progress();

    Source& source_;
    Replication& replication_;
    Target& target_;
    const Caller& caller_;
    RelayCounts& counts_;
    Bookmark read_;  // behind the last command that was read
    Planner planner_;
    Batch batch_;
    uint64_t level_at_;  // the offset at which there last was no lag
    Progress progress_;
    std::set<std::string> told_;  // names of commands whose keys are copied instead
};

}  // namespace asterias::app::follow
