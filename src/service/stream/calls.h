// service/stream/calls.h: the calls between nodes that make the stream
// (docs/internals/formats/stream.md). They are sent only while the catalogue names a reader, so all
// nodes know them. Threading: shard 0.
#pragma once

#include <string_view>
#include <vector>

#include "core/stream/types.h"
#include "service/cluster/access.h"
#include "service/rpc/frame.h"

namespace asterias::stream {

inline constexpr std::string_view kPauseCall = "stream-pause";      // MomentStep -> NodeReport
inline constexpr std::string_view kResumeCall = "stream-resume";    // MomentStep -> NodeReport
inline constexpr std::string_view kMomentsCall = "stream-moments";  // MomentsWanted -> MomentList
inline constexpr std::string_view kStatusCall = "stream-status";    // nothing -> MomentStatus
inline constexpr std::string_view kEntriesCall = "stream-entries";  // -> ShardStream::Entries
inline constexpr std::string_view kRowsCall = "stream-rows";        // RowsWanted -> Slice
inline constexpr std::string_view kReleaseCall = "stream-release";  // Released -> nothing

struct MomentStep {
    uint64_t moment = 0;
    uint32_t micros = 0;  // the limit of the pause, or the time for the confirmation
    WIRE_FIELDS(moment, micros)
};

struct NodeReport {
    int64_t wall_ms = 0;
    std::vector<Position> groups{};
    WIRE_FIELDS(wall_ms, groups)
};

struct MomentsWanted {
    uint64_t after = 0;
    bool is_fresh = false;  // instead, one moment that begins after the call has arrived
    WIRE_FIELDS(after, is_fresh)
};

struct MomentList {
    std::vector<Moment> moments{};
    WIRE_FIELDS(moments)
};

struct EntriesWanted {
    GroupId group;
    LogIndex after;
    uint64_t bytes = 0;
    WIRE_FIELDS(group, after, bytes)
};

struct RowsWanted {
    GroupId group;
    KeyRange range;
    LogIndex at_least;
    WIRE_FIELDS(group, range, at_least)
};

struct Released {
    bool is_standby = false;
    std::vector<Position> positions{};
    WIRE_FIELDS(is_standby, positions)
};

inline std::unexpected<Error> node_stops() { return fail(Errc::Closed, "the node is stopping"); }

template <typename T>
Result<T> decode_answer(const Result<Bytes>& answer) {
    return decode<T>(TRY(answer));
}

// Calls `to`, which may be this node. A node that is suspected of being down is not asked. Errors:
// Closed only if this node stops, Unavailable, Timeout, or what the node answered. `access`
// outlives the task.
port::Task<Result<Bytes>> call_node(node::ClusterAccess& access, NodeId to, rpc::Lane lane,
                                    std::string_view name, Bytes payload, Duration within);
// Sends a read to the group, and waits up to a second for its answer. The router thereby finds the
// leader, and a way to it.
port::Task<> look_for_leader(node::ClusterAccess& access, GroupId group);

}  // namespace asterias::stream
