// facet/queue/topology.h: virtual hosts, queues, exchanges and bindings come and go. A function
// that returns a fault has changed nothing.
#pragma once

#include "facet/queue/store.h"

namespace asterias::queue {

Checked<> check_host(Store& store, std::string_view host);
// These two return whether they have changed something.
Checked<bool> create_host(Store& store, const Bytes& host);
Checked<bool> delete_host(Store& store, const Bytes& host);

// `connection` is the session of the client's connection, or empty if it does not speak AMQP.
Checked<Queue> find_queue(Store& store, const Bytes& name, const Bytes& connection);
// Makes the queue if there is none.
Checked<Queue> need_queue(Store& store, const Bytes& name);
// Stores a new queue without any check. Requires: no queue has this id or this name.
Queue store_queue(Store& store, uint64_t id, Definition definition);
Checked<Queue> declare_queue(Store& store, const Step& step, const Bytes& connection);
// Returns the number of its waiting messages.
uint64_t delete_queue(Store& store, const Queue& queue);
// Checks the flags kIfUnused and kIfEmpty of a step that deletes the queue.
Checked<> check_deletion(const Queue& queue, const Step& step);
// Starts the time anew after which an unused queue is deleted.
void note_use(Store& store, const Queue& queue);

struct FoundExchange {
    uint64_t id = 0;  // 0 for a built-in one that never had a binding
    Exchange exchange;
};
// Returns the type with which the exchange was declared.
std::string_view type_of(const Exchange& exchange);
Checked<FoundExchange> find_exchange(Store& store, const Bytes& name);
// These four return whether they have changed something.
Checked<bool> declare_exchange(Store& store, const Step& step);
Checked<bool> delete_exchange(Store& store, const Step& step);
Checked<bool> bind(Store& store, const Step& step, const Bytes& connection);
Checked<bool> unbind(Store& store, const Step& step, const Bytes& connection);
// The task Unbind. True if it is done.
bool unbind_all(Store& store, uint64_t id);

}  // namespace asterias::queue
