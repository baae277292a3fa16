// edge/sql/upkeep.h: what a node does for the servers beside its connections. Threading: shard 0.
#pragma once

#include <set>

#include "edge/sql/parts.h"

namespace asterias::edge_sql {

class Upkeep {
public:
    explicit Upkeep(SqlParts& parts) : parts_(parts) {}

    // Call it after each change of the servers, and now and then while there are any.
    void run();

private:
    void show(const sql::Server& server, uint64_t backup_age_seconds);
    void compact();

    SqlParts& parts_;
    std::set<std::string> shown_;
    Instant compact_at_{};
    int64_t old_revision_ = 0;  // that etcd's store had one sql-etcd-history ago
    edge::Anchor<Upkeep> anchor_{*this};
};

}  // namespace asterias::edge_sql
