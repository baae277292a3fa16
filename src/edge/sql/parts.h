// edge/sql/parts.h: the state that the SQL sessions of one shard share. Threading: that shard.
#pragma once

#include "edge/shared/context.h"
#include "edge/sql/options.h"
#include "facet/sql/servers.h"
#include "port/scope.h"
#include "service/names/view.h"

namespace asterias::edge_sql {

struct SqlParts {
    edge::Context& gateway;
    const Options options;
    std::function<void(uint64_t session)> dismiss;  // destroys a session after this turn

    sql::Servers servers{};
    // True if the node has received no updates for so long that the primary may have changed.
    bool is_cut_off = false;
    size_t turn = 0;  // the round-robin counter for choosing a standby
    port::Scope scope{gateway.shard};
    Gauge& connections =
        gateway.registry.gauge("asterias_sql_connections", "Connections to the SQL ports.");
    Counter& refused = gateway.registry.counter(
        "asterias_sql_refused_total", "Connections to the SQL ports that have reached no replica.");

    bool is_paused() const {
        names::View* view = gateway.about.names;
        return view && view->read([](const names::Copy& copy) { return copy.is_paused; });
    }
};

}  // namespace asterias::edge_sql
