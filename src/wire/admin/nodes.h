// wire/admin/nodes.h: replies about the nodes of a cluster.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

// GET /v1/node: what each node holds, and what the balancer moves.
struct NodeList {
    struct Node {
        uint64_t node = 0;
        std::string state;  // active, draining, drained or leaving
        bool up = false;
        std::string peer, door, zone;
        uint64_t copies = 0, leads = 0, bytes = 0;
        std::optional<uint64_t> away_seconds{};
        // These are present while the copies of the node have to move.
        std::optional<uint64_t> bytes_left{}, seconds_left{};
        std::optional<std::string> stuck{};
        JSON_FIELDS(node, state, up, peer, door, zone, copies, leads, bytes, away_seconds,
                    bytes_left, seconds_left, stuck)
    };
    struct Move {
        std::string keyspace, what;
        uint64_t bytes = 0, sent = 0;
        JSON_FIELDS(keyspace, what, bytes, sent)
    };

    uint64_t generation = 0;
    bool settled = false;
    std::string next;
    std::vector<std::string> pinned, unled;  // keyspaces
    std::vector<Move> moves;
    std::vector<Node> nodes;
    JSON_FIELDS(generation, settled, next, pinned, unled, moves, nodes)
};

// GET /v1/nodes: the HTTP ports of the node that was asked, and of those connected to that node.
struct Endpoints {
    struct Node {
        uint64_t node = 0;
        std::string http;
        JSON_FIELDS(node, http)
    };
    std::vector<Node> nodes;
    JSON_FIELDS(nodes)
};

// /v1/upgrade: the format version of the cluster, and the newest one that each node knows.
struct FormatVersions {
    struct Node {
        uint64_t node = 0;
        std::optional<uint64_t> knows{};
        std::optional<std::string> error{};  // if the node did not answer
        JSON_FIELDS(node, knows, error)
    };
    uint64_t level = 0, newest = 0;
    bool finalized = false;
    std::vector<Node> nodes;
    JSON_FIELDS(level, newest, finalized, nodes)
};

// /v1/config: the settings for all nodes, and why the node that was asked does not use some.
struct Settings {
    uint64_t generation = 0;
    Texts settings, unused;
    JSON_FIELDS(generation, settings, unused)
};

}  // namespace asterias::admin
