// edge/sql/parts.h: what the sessions of one shard share. Threading: that shard.
#pragma once

#include "edge/shared/context.h"
#include "edge/sql/options.h"
#include "facet/sql/servers.h"
#include "port/scope.h"

namespace asterias::edge_sql {

struct Parts {
    edge::Context& gateway;
    const Options options;
    std::function<void(uint64_t session)> dismiss;  // destroys it after this turn

    sql::Servers servers{};
    // The node has not heard of changes for so long that another copy may be the primary.
    bool is_cut_off = false;
    size_t turn = 0;  // of the standbys
    port::Scope scope{gateway.shard};
    Gauge& connections =
        gateway.registry.gauge("asterias_sql_connections", "Connections to the SQL ports.");
    Counter& refused = gateway.registry.counter(
        "asterias_sql_refused_total", "Connections to the SQL ports that have reached no replica.");
};

}  // namespace asterias::edge_sql
