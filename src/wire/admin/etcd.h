// wire/admin/etcd.h: the store behind the etcd port, and its clients on each node.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct EtcdStatus {
    struct Node {
        uint64_t node = 0, connections = 0, watches = 0;
        JSON_FIELDS(node, connections, watches)
    };
    uint64_t revision = 0;   // 0 if no client has used the etcd port
    uint64_t compacted = 0;  // or 0 for never
    bool is_sweeping = false;
    uint64_t keys = 0, leases = 0;
    uint64_t present_bytes = 0, history_bytes = 0;  // of keys and values
    // The quota of the keyspace, or 0, and what it counts, which includes the indexes.
    uint64_t bytes_max = 0, counted_bytes = 0;
    std::vector<Node> nodes{};  // that have answered
    JSON_FIELDS(revision, compacted, is_sweeping, keys, leases, present_bytes, history_bytes,
                bytes_max, counted_bytes, nodes)
};

}  // namespace asterias::admin
