// edge/kafka/coordinator/handlers.h: the APIs of consumer groups and transactions (Api::serve). Any
// node serves them, since their state is in the keyspace @consumers.
#pragma once

#include "edge/kafka/api.h"

namespace asterias::edge_kafka {

// membership.cc
port::Task<> serve_find_coordinator(Exchange& exchange);
port::Task<> serve_join_group(Exchange& exchange);
port::Task<> serve_sync_group(Exchange& exchange);
port::Task<> serve_heartbeat(Exchange& exchange);
port::Task<> serve_leave_group(Exchange& exchange);

// groups.cc
port::Task<> serve_describe_groups(Exchange& exchange);
port::Task<> serve_list_groups(Exchange& exchange);
port::Task<> serve_delete_groups(Exchange& exchange);

// offsets.cc
port::Task<> serve_offset_commit(Exchange& exchange);
port::Task<> serve_txn_offset_commit(Exchange& exchange);
port::Task<> serve_offset_fetch(Exchange& exchange);

// transactions.cc
port::Task<> serve_init_producer_id(Exchange& exchange);
port::Task<> serve_add_partitions_to_txn(Exchange& exchange);
port::Task<> serve_add_offsets_to_txn(Exchange& exchange);
port::Task<> serve_end_txn(Exchange& exchange);

}  // namespace asterias::edge_kafka
