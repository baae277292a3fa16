// wire/admin/replicas.h: which nodes hold a keyspace, and the progress of a change (/v1/replica).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

// The members of a group, as its leader reports them.
struct GroupMembers {
    struct Member {
        uint64_t node = 0, replica = 0;
        std::string role;  // voter, leaving or learner
        bool witness = false;
        std::optional<uint64_t> match{};
        std::optional<bool> heard{}, needs_snapshot{};
        std::optional<uint64_t> snapshot_bytes{};  // sent so far
        JSON_FIELDS(node, replica, role, witness, match, heard, needs_snapshot, snapshot_bytes)

        bool is_voter() const { return role == "voter"; }
        bool is_learner() const { return role == "learner"; }
    };

    std::string keyspace;
    uint64_t group = 0, leader = 0, term = 0, last = 0;
    bool settled = false;
    uint64_t copies = 0, wanted = 0;
    std::vector<std::string> promise;
    std::optional<uint64_t> bytes;
    std::vector<Member> members{};
    // If one keyspace was asked for, and its keys are in partitions instead of this group.
    std::optional<std::vector<std::string>> partitions{};
    JSON_FIELDS(keyspace, group, leader, term, last, settled, copies, wanted, promise, bytes,
                members, partitions)

    const Member* on(uint64_t node) const {
        for (const Member& member : members)
            if (member.node == node) return &member;
        return nullptr;
    }
};

struct ReplicaList {
    struct NotAsked {
        std::string of, error;  // a keyspace, and why its leader did not answer
        JSON_FIELDS(of, error)
    };
    std::vector<GroupMembers> groups;
    std::vector<NotAsked> not_asked;
    JSON_FIELDS(groups, not_asked)
};

// The reply to a change of replicas or nodes. A change that is not done continues by itself.
struct Progress {
    bool done = false;
    std::optional<std::string> warning{};
    JSON_FIELDS(done, warning)
};

}  // namespace asterias::admin
