// service/cluster/keyspaces/slice.h: reads a part of the stored state of a group on this node, so
// that keys can be counted or moved. Threading: any shard.
#pragma once

#include "service/node/shard/node_shard.h"

namespace asterias::node {

// A run of engine records.
struct Slice {
    std::vector<port::KeyValue> pairs;
    Bytes next;  // empty: there is nothing behind them
};

struct SliceOf {
    GroupId group;
    LogIndex index;
    std::string name;  // of whose keys
    enum class Part : uint8_t {
        Keys = 0,
        Results = 1,        // of the requests of clients that may concern those keys
        RecentResults = 2,  // those stored since the name is tracked, or all if it is not
    };
    Part part = Part::Keys;
    Bytes from;  // Slice::next of the one before
    // Not empty: the elements of one collection, whose data key this is, and behind it its id.
    Bytes collection{};
};

// The records have at least the entries up to `what.index`. `shard` is that of the caller, and
// outlives the task. Errors: Unavailable (the group is not here, or not so far), Io.
port::Task<Result<Slice>> read_local_slice(NodeShard& shard, SliceOf what);

}  // namespace asterias::node
