// facet/queue/groups/mail.h: the outbox of a group, and the checks of places (places.h).
#pragma once

#include "facet/queue/groups/places.h"
#include "facet/queue/store.h"

namespace asterias::queue {

// The parcel takes over the message's share of a content that lies apart.
void post(Store& store, Group to, Parcel parcel);
// Requires: the queue has another home.
void post_definition(Store& store, uint64_t id, const Definition& definition);
// Tells the other group that has this queue, if any, that the queue is being deleted.
void post_deletion(Store& store, const Queue& queue);
// The task Forget. Returns true if it is done.
bool forget_parcels(Store& store, Group peer);

// Returns the home for a new queue. Queues that end with their clients stay at the owner.
Group choose_home(const Store& store, const Definition& definition);
std::unexpected<amqp::Fault> elsewhere();
// Fails if the queue has another home, or if `expected` is neither 0 nor the id of the queue.
Checked<> check_place(Store& store, const Bytes& name, uint64_t expected);
// Fails unless this group is the home of all the queues to which a gateway has routed the message.
Checked<> check_targets(Store& store, const Step& step);

}  // namespace asterias::queue
