// wire/admin/keyspaces.h: the keyspaces of a cluster, and the progress of a change (/v1/keyspace).
#pragma once

#include "wire/admin/replicas.h"

namespace asterias::admin {

struct KeyspaceList {
    // A keyspace or partition whose group serves the slots from first_slot to last_slot.
    struct Holder {
        uint64_t id = 0, first_slot = 0, last_slot = 0;
        JSON_FIELDS(id, first_slot, last_slot)
    };
    struct Keyspace {
        std::string name;
        uint64_t id = 0, group = 0;
        std::string state;
        bool settled = false;
        uint64_t copies = 0;
        std::vector<uint64_t> founded_on;
        uint64_t bytes_max = 0;
        bool evict = false, copies_chosen = false, pinned = false;
        uint64_t history_ms = 0, history_bytes = 0;
        uint64_t partitions = 1;
        std::vector<Holder> holders{};  // ascending by slot; none before `upgrade finalize`
        // Only if one keyspace was asked for: the report of its leader, or why there is none.
        std::optional<std::expected<GroupMembers, std::string>> now{};
        JSON_FIELDS(name, id, group, state, settled, copies, founded_on, bytes_max, evict,
                    copies_chosen, pinned, history_ms, history_bytes, partitions, holders, now)
    };
    // A recent change that was accepted, and refused later.
    struct Refusal {
        uint64_t id = 0;
        std::string name, why;
        JSON_FIELDS(id, name, why)
    };

    uint64_t generation = 0;
    std::vector<Keyspace> keyspaces;
    std::vector<Refusal> refusals;
    JSON_FIELDS(generation, keyspaces, refusals)
};

// A change that is not done continues by itself.
struct KeyspaceProgress {
    uint64_t id = 0;
    bool done = false;
    JSON_FIELDS(id, done)
};

}  // namespace asterias::admin
