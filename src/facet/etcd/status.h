// facet/etcd/status.h: the figures that `asterias etcd status` reads from the store and the nodes.
// Threading: any.
#pragma once

#include "base/metrics.h"
#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "wire/admin/fields.h"

namespace asterias::admin {

struct EtcdStatus {
    struct Node {
        uint64_t node = 0, connections = 0, watches = 0;
        JSON_FIELDS(node, connections, watches)
    };
    uint64_t revision = 0;   // 0 if no client has used the etcd port
    uint64_t compacted = 0;  // the revision of the last compaction, or 0 for none
    bool is_sweeping = false;
    uint64_t keys = 0, leases = 0;
    uint64_t present_bytes = 0, history_bytes = 0;  // the sizes of keys and values
    // The quota of the keyspace (0 for none), and the bytes counted against it, including indexes.
    uint64_t bytes_max = 0, counted_bytes = 0;
    std::vector<Node> nodes{};  // the nodes that have answered
    JSON_FIELDS(revision, compacted, is_sweeping, keys, leases, present_bytes, history_bytes,
                bytes_max, counted_bytes, nodes)
};

}  // namespace asterias::admin

namespace asterias::etcd {

kv::Command status_command();
// Decodes the status, except for quota and nodes. Errors: Unavailable, with the reply's error.
Result<admin::EtcdStatus> status_in(const kv::Reply& reply);

Gauge& connections_gauge(Registry& registry);
Gauge& watches_gauge(Registry& registry);

}  // namespace asterias::etcd
