// edge/http/calls.h: what all routes for data share: from a request to an edge::Call, and from its
// answer to JSON. Threading: one shard.
#pragma once

#include <initializer_list>

#include "edge/http/api.h"
#include "edge/http/tracer.h"

namespace asterias::edge_http {

class Calls {
public:
    Calls(port::Shard& shard, Store store, const Log& log)
        : shard_(shard), store_(std::move(store)), tracer_(shard, log) {}

    // Adds the user, `db` and Idempotency-Key of the request, which outlives the task.
    port::Task<edge::Answer> run(Request& request, edge::Call call);
    const Store& store() const { return store_; }

private:
    port::Shard& shard_;
    const Store store_;
    Tracer tracer_;
};

// Refuses a query with another name than these: a mistyped `ttl` must not be ignored.
std::optional<Response> check_query(const Request& request,
                                    std::initializer_list<std::string_view> known);
bool writes(const edge::Call& call);

void append_value(std::string& out, const resp::Value& value);
// The result with leader, term and revision, or the problem.
Response response_of(const edge::Answer& answer, bool transaction = false);

// The handlers of keys.cc. Both arguments outlive the task.
port::Task<Response> serve_key(Calls& calls, Request& request);
port::Task<Response> list_keys(Calls& calls, Request& request);

}  // namespace asterias::edge_http
