// edge/application/small_holdings.h: what an application has apart from its keys, queues, topics
// and files. Errors: those of AdminRunner. Threading: one shard. `admin_runner` outlives each task.
#pragma once

#include "edge/application/holdings.h"

namespace asterias::edge_application {

enum class Walk : uint8_t { Measure, Erase };
// For a claim of MQTT topics, etcd keys, locks or services. Only its holder can release a lock, so
// a held lock makes Erase fail with Unavailable.
port::Task<Result<AdminRunner::Size>> walk_small(AdminRunner& admin_runner, users::Claim claim,
                                                 Walk walk);

// Also removes the members of the groups, which would otherwise stay until their sessions end.
port::Task<Result<void>> remove_consumer_groups(AdminRunner& admin_runner, users::Claim claim);
// Aborts open transactions, and fails with Unavailable until their markers are written.
port::Task<Result<void>> remove_transactional_ids(AdminRunner& admin_runner, users::Claim claim);
port::Task<Result<void>> end_mqtt_sessions(AdminRunner& admin_runner, std::string user);
port::Task<Result<void>> revoke_etcd_leases(AdminRunner& admin_runner, std::string user);

}  // namespace asterias::edge_application
