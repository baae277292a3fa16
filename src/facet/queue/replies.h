// facet/queue/replies.h: messages, queues and exchanges as the Redis port shows them.
#pragma once

#include "facet/queue/requests.h"
#include "facet/queue/store.h"

namespace asterias::queue {

kv::Reply error_reply(const amqp::Fault& fault);
// Requires: the message has its content. Only a message that was taken has a receipt.
kv::Reply message_reply(const Store& store, const Message& message, std::string_view receipt = {});

// The commands that only read.
Checked<kv::Reply> peek(Store& store, const Request& request);
Checked<kv::Reply> describe(Store& store, const Request& request);
Checked<kv::Reply> list_queues(Store& store, const Request& request);
Checked<kv::Reply> list_exchanges(Store& store, const Request& request);
Checked<kv::Reply> list_bindings(Store& store, const Request& request);
Checked<kv::Reply> list_policies(Store& store, const Request& request);
Checked<kv::Reply> list_hosts(Store& store, const Request& request);

}  // namespace asterias::queue
