// edge/http/api.h: the routes for data: /v1/command, /v1/transaction, /v1/kv, /v1/whoami,
// /v1/openapi.json, and the routes of the command tables and of the features.
// Threading: the shard of the door.
#pragma once

#include "edge/http/calls.h"
#include "edge/http/door.h"
#include "facet/parse/grammar.h"

namespace asterias::edge_http {

// Adds routes for data to a door. A feature gets it through a row HTTP_ROUTES (edge/all/rows.def).
class Api {
public:
    // The arguments of a handler outlive its task.
    using Serve = port::Task<Response> (*)(Calls&, Request&);
    using ServeCommand = port::Task<Response> (*)(Calls&, Request&, const grammar::Command&);

    Api(Door& door, edge::Gateway& gateway)
        : door_(door), calls_(std::make_shared<Calls>(gateway)) {}

    void add(std::string path, std::string_view methods, Serve serve);
    // Adds the routes of a table, except those whose path the door already has.
    void add_commands(grammar::Table table, ServeCommand serve);

private:
    Door& door_;
    const std::shared_ptr<Calls> calls_;
};

// Runs a command of a table, and presents its reply as grammar::Http says.
port::Task<Response> serve_command(Calls& calls, Request& request, const grammar::Command& command);

// A door with these routes, and with the users of the gateway, which outlives it.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_http
