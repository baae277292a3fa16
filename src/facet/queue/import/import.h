// facet/queue/import/import.h: QUEUE.IMPORT, which stores messages of another broker as that broker
// has delivered them (docs/internals/adr/0078-import-from-rabbitmq.md).
// 1. The messages go into one existing queue, and keep their exchange, routing key and properties.
// 2. The queue keeps one mark for each source. A mark means nothing to the store.
// 3. The command stores all its messages and its mark, or nothing. It stores nothing unless the
//    present mark is `previous`, so a repeated or late command has no effect.
// 4. It stores nothing if the queue would exceed a limit, even if the queue could drop its head.
#pragma once

#include "facet/queue/orders.h"

namespace asterias::queue {

struct Imported {
    Bytes exchange{}, routing_key{};
    Bytes properties{};  // encoded as in an AMQP header frame
    Bytes body{};        // a word of its own in the command

    size_t bytes() const {
        return exchange.size() + routing_key.size() + properties.size() + body.size();
    }
    WIRE_FIELDS(exchange, routing_key, properties)
};
// Errors: InvalidArgument.
Result<> check_imported(const Imported& message);

struct Import {
    Bytes source{};
    Bytes previous{}, mark{};  // without a mark, the command only reads
    std::vector<Imported> messages{};
};

class Store;
// Returns the queue's mark afterwards, and how many more messages and bytes the queue takes.
Checked<kv::Reply> import_messages(Store& store, const Bytes& name, const Import& import);

}  // namespace asterias::queue
