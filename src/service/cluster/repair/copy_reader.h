// service/cluster/repair/copy_reader.h: the part of a comparison that each copy plays: it stops at
// a log position, takes a frozen view there, and reads a slice of it off the event loop.
// 1. A copy waits for one comparison at a time, and for kHoldTime at most.
// 2. A view lives for one slice, so a slow scrub keeps no old data on the disk.
// Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/repair/verdict.h"
#include "service/node/shard/options.h"

namespace asterias::node {

inline constexpr Duration kHoldTime = seconds(3);

class CopyReader {
public:
    // The referenced objects outlive this one.
    CopyReader(ClusterAccess& access, const RepairOptions& options, Registry& registry);

    // The call `scrub`. Errors: Limit (another comparison holds the copy), Unavailable, Corrupt.
    port::Task<Result<Bytes>> answer(Bytes payload);
    // Drops the views that a comparison has left behind.
    void forget_old();
    // Reads all that the group has in the engine, at `rate` bytes per second. Errors: Corrupt (the
    // engine is damaged), Closed, and others of the engine.
    port::Task<Result<void>> read_whole(GroupId group, uint64_t rate);

private:
    struct Visit {
        uint64_t token = 0;
        Instant until;
        LogIndex index{};
        std::shared_ptr<port::EngineSnapshot> view{};  // of a leader, between Freeze and Digest
    };
    port::Task<Result<ScrubReply>> serve(ScrubRequest request);
    port::Task<Result<ScrubReply>> digest(ScrubRequest request,
                                          std::shared_ptr<port::EngineSnapshot> view);
    port::Task<Result<ScrubReply>> keep(ScrubRequest request);

    ClusterAccess& access_;
    const RepairOptions& options_;
    Counter& bytes_read_;
    std::map<GroupId, Visit> visits_;
};

// The file with the records of a copy that differed, before that copy was deleted.
inline constexpr std::string_view kDifferingPrefix = "differing-";

// How long `bytes` take at `rate` bytes per second. A rate of 0 is no limit.
Duration time_at_rate(uint64_t bytes, uint64_t rate);

}  // namespace asterias::node
