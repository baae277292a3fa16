// facet/file/arrivals.h: the messages about new objects, which wait in one outbox for each queue.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

// Adds one message for each queue that a rule of the bucket names for the key. The marker of a
// folder and the draft of a job get none.
void announce(Store& store, const Bucket& bucket, const Entry& entry);
// The reply is an error if the outbox has moved on.
kv::Reply take_arrivals(Store& store, const TakeArrivals& call);
// The first outboxes whose queues come after `after`.
std::vector<Outbox> outboxes(Store& store, const std::string& after, size_t count);
// Requires: the outbox has that number.
Arrival arrival_in(Store& store, const Outbox& outbox, uint64_t number);

}  // namespace asterias::file
