// core/recovery/holdings.h: what a node reports to a recovery, as the answer to the Call `holdings`
// (docs/internals/formats/identity.md). Threading: values.
#pragma once

#include <map>
#include <vector>

#include "core/catalogue/boundary.h"
#include "core/raft/types.h"

namespace asterias::recovery {

// One replica.
struct Copy {
    GroupId group{};
    ReplicaId replica{};
    Term term{};
    LogIndex first{}, last{}, commit{};  // of its log
    Term last_term{};
    HybridTime written{};           // when its last write was made, or 0
    raft::Membership membership{};  // in force; without voters if the replica knows none yet
    bool campaigns = false, leads = false, witness = false;
    bool stopped = false;  // it takes no part until its node restarts
    bool damaged = false;
    Bytes catalogue{};  // of `system`: the last one that is logged and not applied, or empty
    catalogue::Boundary boundary{};  // at the end of its log
    bool operator==(const Copy&) const = default;
};

struct Holdings {
    ClusterId cluster{};
    NodeId node{};
    uint64_t nonce = 0, life = 0;
    uint64_t generation = 0;  // of its catalogue
    // Its replicas do not follow that catalogue yet, or one of them is being created or deleted.
    bool busy = false;
    std::vector<NodeId> connected{};
    std::vector<Copy> copies{};
    std::map<GroupId, ReplicaId> highest{};  // replica that was ever on the node
    bool operator==(const Holdings&) const = default;

    const Copy* copy_of(GroupId group) const;
};

Bytes encode(const Holdings& holdings);
// Errors: Corrupt, Unsupported.
Result<Holdings> decode_holdings(const Bytes& bytes);

}  // namespace asterias::recovery
