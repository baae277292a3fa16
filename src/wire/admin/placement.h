// wire/admin/placement.h: replies about regions, and about the goals of keyspaces.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

// GET /v1/placement
struct Placement {
    struct Region {
        std::string name;
        std::vector<uint64_t> nodes{}, down{};
        uint64_t copies = 0, leads = 0;
        JSON_FIELDS(name, nodes, down, copies, leads)
    };
    struct RoundTrip {
        std::string from, to;
        uint64_t micros = 0;
        JSON_FIELDS(from, to, micros)
    };
    struct Goal {
        std::string name, home, survive;
        std::vector<std::string> regions, tags;
        uint64_t groups = 0;                        // that have this goal
        std::optional<bool> met{};                  // absent if no group has this goal
        std::optional<std::string> what{}, next{};  // if it is not met
        bool has_room = true;                       // it allows enough nodes for a new keyspace
        std::string second_home{};
        JSON_FIELDS(name, home, survive, regions, tags, groups, met, what, next, has_room,
                    second_home)
    };
    std::vector<Region> regions;
    std::vector<RoundTrip> round_trips;
    std::vector<Goal> goals;
    JSON_FIELDS(regions, round_trips, goals)
};

// The time that a keyspace's commands spend between regions, for the clients of one region.
struct RegionCost {
    std::string region;
    uint64_t write_micros = 0, read_micros = 0, bounded_read_micros = 0;
    JSON_FIELDS(region, write_micros, read_micros, bounded_read_micros)
};

}  // namespace asterias::admin
