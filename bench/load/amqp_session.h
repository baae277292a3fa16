// Sessions of the load generator for AMQP 0-9-1. Each logs in as guest, opens one channel, and
// declares its queue as a durable quorum queue. Messages are persistent. Each has a random body,
// so that a backlog cannot be compressed.
#pragma once

#include "tool/load/session.h"

namespace asterias::load {

enum class AmqpRole : uint8_t {
    Publish,  // an operation lasts from a publish until its confirm
    Consume,  // an operation is a delivery, which gets an ack of its own
    Deliver,  // from a publish until its delivery; no other session may use the queue
};

inline constexpr uint32_t kAmqpBodyBytesMax = 128'000;  // a body is one frame

std::unique_ptr<Session> make_amqp_session(AmqpRole role, std::string queue, uint16_t prefetch,
                                           uint64_t seed);

}  // namespace asterias::load
