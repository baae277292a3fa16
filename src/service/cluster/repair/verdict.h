// service/cluster/repair/verdict.h: the result of comparing a group's replicas, and the payloads of
// the calls that compare and repair them.
#pragma once

#include <set>

#include "service/cluster/limits.def"
#include "service/cluster/repair/ledger.h"
#include "service/replica/scrub_digest.h"
#include "wire/admin/keyspaces.h"

namespace asterias::node {

// The result of comparing a group's replicas, and its repair.
// 1. A replica differs only if a majority of the group's full replicas agree on other content.
// 2. A replica is repaired only if the sound replicas and witnesses are a majority of the voters.
// Threading: values and pure functions.
struct ComparedCopy {
    enum class State : uint8_t {
        Sound,       // no fault was found in the data compared so far
        Absent,      // the replica did not answer, or did not reach the log position
        Damaged,     // the replica is stopped, or reports damage
        Unreadable,  // its engine failed a checksum, so the whole directory must be renewed
        Differs,     // the replica differs from a majority
        Disputed,    // the replica differs from another one, and there is no majority
    };
    NodeId node;
    ReplicaId replica;
    bool witness = false, votes = true;
    State state = State::Sound;
    std::string why{};
    bool repairs = true;                            // repair is enabled on the replica's node
    std::vector<replica::SliceBounds> differing{};  // at most kKeptSlicesMax slices

    bool is_faulty() const { return state != State::Sound && state != State::Absent; }
    // Whether this replica's content is still used in the comparison.
    bool is_read() const {
        return votes && !witness && (state == State::Sound || state == State::Differs);
    }
};

struct Comparison {
    GroupId group;
    NodeId leader;
    std::vector<ComparedCopy> copies{};
    uint64_t records = 0, bytes = 0;
    std::set<NodeId> mended{};     // these have fetched values that they could not read
    bool has_lost_values = false;  // some values are damaged on all replicas

    ComparedCopy* on(NodeId node);
    std::vector<NodeId> nodes(ComparedCopy::State state) const;
    bool has_fault() const;
    // Checks that a healthy quorum exists. Errors: Conflict, whose text says what is missing.
    Result<void> check_quorum() const;
    FaultyCopy to_repair(const ComparedCopy& copy) const;
    // Returns a text such as "the copy on node 2 differs from ...", or "" if all are sound.
    std::string describe() const;
};

Comparison comparison_of(const admin::GroupMembers& members);

// The digests of one slice at one log position, by node.
using Digests = std::map<NodeId, replica::Digest>;
bool are_equal(const Digests& digests);
// Whether `a` and `b` divide the nodes into the same sets of equal digests.
bool split_alike(const Digests& a, const Digests& b);
// Marks the replicas that differ. Returns the majority's digest, or nothing if there is none.
// Requires: `digests` is not empty.
std::optional<replica::Digest> judge_slice(Comparison& comparison, const Digests& digests,
                                           const replica::SliceBounds& slice);

// The next step in the repair of one replica.
struct RepairStep {
    enum class Kind : uint8_t { Wait, Transfer, Remove, Add, Done, GiveUp };
    Kind kind = Kind::Wait;
    NodeId to{};  // the new leader, for Kind::Transfer
    bool operator==(const RepairStep&) const = default;
};
RepairStep next_step(const FaultyCopy& copy, NodeId node, const admin::GroupMembers& members);

// The payloads of the calls `scrub` and `renew` (docs/internals/formats/repair.md). Threading:
// values.

inline constexpr uint64_t kSliceBytesMax = 4 * 1024 * 1024;

struct ScrubRequest {
    enum class Step : uint8_t {
        Look = 1,     // only whether the copy is there and healthy
        Hold = 2,     // a follower applies nothing more for a moment, and names its position
        Freeze = 3,   // the leader takes a view at `index` or later, and names its position
        Digest = 4,   // of `slice`, in a view at exactly `index`
        Release = 5,  // instead of a Digest: the copy goes on
        Keep = 6,     // the records of `slice` are written into the file with the number `index`
    };
    Step step = Step::Look;
    ClusterId cluster;
    GroupId group;
    ReplicaId replica;
    uint64_t token = 0;  // the same in the steps of one slice
    LogIndex index{};
    replica::SliceBounds slice{};
    bool notes_damage = false;  // a copy that cannot be read counts as damaged from now on
    bool operator==(const ScrubRequest&) const = default;
};

struct ScrubReply {
    // The `why` of a copy that is well, if it could not read all values of the slice.
    static constexpr std::string_view kMended = "mended", kLost = "lost";
    enum class Health : uint8_t { Well = 0, Damaged = 1, Unreadable = 2 };
    Health health = Health::Well;
    std::string why{};
    bool repairs = true;  // the setting of the node
    LogIndex index{};
    replica::Digest digest{};
    bool operator==(const ScrubReply&) const = default;
};

// From a node whose directory is damaged.
struct RenewRequest {
    ClusterId cluster;
    NodeId node;
    Incarnation start;  // the last one of that directory
    std::string why;
    Bytes join{};  // a JoinRequest, or empty to ask whether the other copies are healthy
    bool operator==(const RenewRequest&) const = default;
};

// Errors of decoding: Corrupt.
Bytes encode(const ScrubRequest& request);
Result<ScrubRequest> decode_scrub_request(const Bytes& bytes);
Bytes encode(const ScrubReply& reply);
Result<ScrubReply> decode_scrub_reply(const Bytes& bytes);
Bytes encode(const RenewRequest& request);
Result<RenewRequest> decode_renew_request(const Bytes& bytes);

}  // namespace asterias::node
