// edge/webhdfs/transfer.h: OPEN and CREATE. As in HDFS, each takes two requests: the first is
// checked and redirected, and the second carries the bytes. Threading: one shard.
#pragma once

#include "edge/web/exchange.h"
#include "edge/webhdfs/tree.h"

namespace asterias::edge_webhdfs {

// One request of a user who has logged in. It outlives the task that receives it.
struct Visit {
    edge_web::Exchange& exchange;
    const Request& request;
    Tree& tree;

    void respond(std::string_view json) const {
        exchange.respond(200, {{"Content-Type", "application/json"}}, json);
    }
};

// These respond, unless they return a problem.
port::Task<Answered<>> open_file(const Visit& visit);
port::Task<Answered<>> create_file(const Visit& visit);

}  // namespace asterias::edge_webhdfs
