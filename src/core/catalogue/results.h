// core/catalogue/results.h: how the results of requests (kv::RequestResult) follow their keys from
// `default` into a new keyspace, so that a retry does not run twice.
//
// 1. The result for an Idempotency-Key names the prefix of its keys. Only the keyspace of that name
//    needs it. Every new keyspace gets the other results.
// 2. The results are copied while `default` still serves the prefix. Meanwhile `default` tracks the
//    name (Order::What::Track): it stores each new result for that prefix a second time, under
//    tracked_prefix(). Behind the fence only these are left to copy.
#pragma once

#include "core/catalogue/boundary.h"
#include "core/store/request_result.h"

namespace asterias::catalogue {

// Appends the writes that store the result of a named command. The last one is the result itself.
void store_result(const Boundary& boundary, const kv::Command& command, kv::RequestResult result,
                  kv::Level level, std::vector<kv::Write>& writes);

// False only if the stored result is certainly not that of a request on keys of `name`.
bool may_concern(std::string_view name, const Bytes& stored);

// The client id follows it.
Bytes tracked_prefix(KeyspaceId keyspace, std::string_view name);

}  // namespace asterias::catalogue
