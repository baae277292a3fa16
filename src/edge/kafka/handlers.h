// edge/kafka/handlers.h: the handlers of the APIs, except for those of coordinator/.
#pragma once

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

// login.cc
port::Task<> serve_sasl_handshake(Exchange& exchange);
port::Task<> serve_sasl_authenticate(Exchange& exchange);
// Admits a client that has not used SASL, as the user of its certificate or as `default`.
// Returns why that is not possible, or nothing.
std::optional<std::string> admit_without_password(Parts& parts, Line& line);

// produce.cc, fetch.cc, offsets.cc
port::Task<> serve_produce(Exchange& exchange);
port::Task<> serve_fetch(Exchange& exchange);
port::Task<> serve_list_offsets(Exchange& exchange);
port::Task<> serve_delete_records(Exchange& exchange);

// metadata.cc, topics.cc, configs.cc
port::Task<> serve_metadata(Exchange& exchange);
port::Task<> serve_create_topics(Exchange& exchange);
port::Task<> serve_delete_topics(Exchange& exchange);
port::Task<> serve_create_partitions(Exchange& exchange);
port::Task<> serve_describe_configs(Exchange& exchange);
port::Task<> serve_alter_configs(Exchange& exchange);

}  // namespace asterias::edge_kafka
