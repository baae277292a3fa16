// service/cluster/repair/verdict.h: what a comparison has found, and what follows from it.
// 1. A copy differs only if more than half of the full copies of its group agree on other content.
// 2. A copy is repaired only if the sound copies and the witnesses are a majority of the voters.
// Threading: values and pure functions.
#pragma once

#include "service/cluster/limits.def"
#include "service/cluster/repair/ledger.h"
#include "service/replica/scrub/digest.h"
#include "wire/admin/replicas.h"

namespace asterias::node {

struct ComparedCopy {
    enum class State : uint8_t {
        Sound,       // as far as the comparison got
        Absent,      // it did not answer, or did not reach the log position
        Damaged,     // it is stopped, or knows of damage
        Unreadable,  // its engine failed a checksum, so the whole directory must be renewed
        Differs,     // from a majority
        Disputed,    // from another copy, and there is no majority
    };
    NodeId node;
    ReplicaId replica;
    bool witness = false, votes = true;
    State state = State::Sound;
    std::string why{};
    bool repairs = true;                            // the setting of its node
    std::vector<replica::SliceBounds> differing{};  // the first kKeptSlicesMax

    bool is_faulty() const { return state != State::Sound && state != State::Absent; }
    // It can still show that another copy is right or wrong.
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
    // Errors: Conflict, which says what is missing.
    Result<void> check_quorum() const;
    FaultyCopy to_repair(const ComparedCopy& copy) const;
    // "the copy on node 2 differs from those on nodes 1 and 3", or empty if all are sound.
    std::string describe() const;
};

Comparison comparison_of(const admin::GroupMembers& members);

// The digests of one slice at one log position, by node.
using Digests = std::map<NodeId, replica::Digest>;
bool are_equal(const Digests& digests);
// The same nodes agree with each other in both.
bool split_alike(const Digests& a, const Digests& b);
// Marks the copies that differ. Returns the digest that counts, or nothing if there is no majority.
// Requires: `digests` is not empty.
std::optional<replica::Digest> judge_slice(Comparison& comparison, const Digests& digests,
                                           const replica::SliceBounds& slice);

// The next step in the repair of one copy.
struct RepairStep {
    enum class Kind : uint8_t { Wait, Transfer, Remove, Add, Done, GiveUp };
    Kind kind = Kind::Wait;
    NodeId to{};  // of a Transfer
    bool operator==(const RepairStep&) const = default;
};
RepairStep next_step(const FaultyCopy& copy, NodeId node, const admin::GroupMembers& members);

// "node 1", "nodes 1, 2 and 3"
std::string nodes_text(const std::vector<NodeId>& nodes);

}  // namespace asterias::node
