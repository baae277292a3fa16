// Sessions of the load generator that append to a replicated log. An operation lasts from the
// moment at which a record is handed over until its acknowledgement. Values are random, so that no
// server can compress them.
#pragma once

#include "tool/load/session.h"

namespace asterias::load {

// Each Produce request has one batch of `batch` records, and asks for all replicas.
std::unique_ptr<Session> make_kafka_session(std::string topic, int32_t partition, uint32_t batch,
                                            uint64_t seed);
// Publishes to the subject of a stream of NATS JetStream.
std::unique_ptr<Session> make_nats_session(std::string subject, uint64_t seed);

}  // namespace asterias::load
