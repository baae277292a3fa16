// edge/amqp/declarations.h: the methods for queues, exchanges and bindings. Each is one step.
#pragma once

#include "edge/amqp/line.h"

namespace asterias::edge_amqp {

struct Declaration {
    Step step;
    resp::CommandId command{};      // for the rights
    std::optional<Method> reply{};  // none with no-wait
};

// Requires: the method is of the class queue or exchange. `last_queue` is the one that the channel
// has declared last, which an empty name stands for.
Checked<Declaration> read_declaration(Line& line, Method method, amqp::Reader& in,
                                      Bytes& last_queue);
amqp::Writer reply_to(Method reply, const Step& step, const QueueOutcome& outcome);

// The local name that a method means.
Checked<Bytes> queue_or_last(const Bytes& given, const Bytes& last_queue);
// Turns the reader failed if the table is bad.
Bytes read_arguments(amqp::Reader& in);

}  // namespace asterias::edge_amqp
