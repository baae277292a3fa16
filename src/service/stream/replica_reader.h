// service/stream/replica_reader.h: reads entries and rows from the replicas of the cluster. It asks
// this node first, then the node that last had the answer, and then all others.
// Threading: shard 0.
#pragma once

#include <map>

#include "core/stream/types.h"
#include "port/engine.h"
#include "service/cluster/calls.h"
#include "service/node/shard/shard_stream.h"
#include "service/stream/calls.h"

namespace asterias::stream {

// Reads the rows of a group (core/stream/rows.h) from a snapshot of the engine. Threading: it
// blocks, so call it from port::Engine::visit().

inline constexpr size_t kSliceBytes = size_t{1024} * 1024;

// Returns the first rows of `range`, until it has read `bytes`. Errors: those of the engine.
Result<Slice> read_slice(port::EngineSnapshot& view, GroupId group, const KeyRange& range,
                         size_t bytes = kSliceBytes);

class ReplicaReader {
public:
    // Adds its handlers to `calls`. The referenced objects outlive this one.
    ReplicaReader(node::ClusterAccess& access, node::CallTable& calls);

    // A replica that has not reached this moment is passed over.
    void note(const Moment& moment);

    // As in Source.
    port::Task<Result<Run>> entries(EntriesWanted wanted);
    port::Task<Result<Slice>> slice(RowsWanted wanted);
    void release(const Released& released);

private:
    using Entries = node::ShardStream::Entries;

    std::vector<NodeId> nodes_for(GroupId group) const;
    LogIndex reached(GroupId group) const;
    Error judge_gap(const EntriesWanted& wanted, bool is_certain);
    port::Task<Result<Entries>> entries_at(NodeId node, EntriesWanted wanted);
    port::Task<Result<Slice>> slice_at(NodeId node, RowsWanted wanted);
    void release_here(Released released);
    port::Task<Result<Bytes>> answer_entries(Bytes payload);
    port::Task<Result<Bytes>> answer_rows(Bytes payload);
    port::Task<Result<Bytes>> answer_release(Bytes payload);

    node::ClusterAccess& access_;
    Moment newest_;  // only its number and its groups
    std::map<GroupId, NodeId> last_source_;
    std::map<std::pair<GroupId, LogIndex>, Instant> lacking_;  // since when, by group and `after`
};

}  // namespace asterias::stream
