// edge/http/first_shard.h: the routes that only the door of the first shard has, such as those of
// operators, as the doors of the other shards serve them. Such a door reads the request and checks
// its user. The handler runs on the first shard, and /v1/events shows the events of that door.
#pragma once

#include <vector>

#include "edge/http/door.h"
#include "port/scope.h"

namespace asterias::edge_http {

class FirstShardRoutes {
public:
    // On the first shard, when `first` has all its routes. That door may close before the others.
    explicit FirstShardRoutes(Door& first);

    // On the shard of `other`. Adds the routes that it lacks.
    void lend_to(Door& other);
    // On the first shard, when all other doors have closed.
    port::Task<> close() { return handlers_.close(); }

private:
    port::Task<Response> forward(const Route& route, port::Shard& here, const Request& request);
    port::Task<> serve(const Route& route, Request request, ShardId asker,
                       port::OneShot<Response>& answered);

    port::Shard& shard_;
    const Events::Handle events_;
    std::vector<Route> routes_;
    port::Scope handlers_;
};

}  // namespace asterias::edge_http
