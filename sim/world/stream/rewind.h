// sim/world/stream/rewind.h: all disks of a cluster go back to a cold copy. The cluster writes the
// key kLost between the copy and its return, and the key kKept after it, at the same log indexes.
// No state of the cluster has ever had both keys, so no reader of its stream may have them.
#pragma once

#include "sim/world/cluster.h"

namespace asterias::sim {

class Rewind {
public:
    static constexpr std::string_view kLost = "rewind-lost", kKept = "rewind-kept";

    // `cluster` outlives this object, and does not run after its end.
    explicit Rewind(Cluster& cluster) : cluster_(cluster) {}

    // Call it until it returns true. Requires: the reader of the stream has begun.
    bool advance();

private:
    enum class Stage : uint8_t { New, Before, Lost, Kept, Over };

    void write(std::string_view key);

    Cluster& cluster_;
    Stage stage_ = Stage::New;
    Duration until_{}, next_write_{};
    uint64_t writes_ = 0, acknowledged_ = 0;  // the latter counts within a stage
    std::function<void()> go_back_;
};

}  // namespace asterias::sim
