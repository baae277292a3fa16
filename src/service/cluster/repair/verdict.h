// service/cluster/repair/verdict.h: the result of comparing a group's replicas, and its repair.
// 1. A replica differs only if a majority of the group's full replicas agree on other content.
// 2. A replica is repaired only if the sound replicas and witnesses are a majority of the voters.
// Threading: values and pure functions.
#pragma once

#include "service/cluster/limits.def"
#include "service/cluster/repair/ledger.h"
#include "service/replica/scrub/digest.h"
#include "wire/admin/replicas.h"

namespace asterias::node {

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

// Returns a text such as "node 1" or "nodes 1, 2 and 3".
std::string nodes_text(const std::vector<NodeId>& nodes);

}  // namespace asterias::node
