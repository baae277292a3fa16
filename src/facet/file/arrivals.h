// facet/file/arrivals.h: the outboxes, and the messages about new objects that wait in them.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

// Adds one message for each queue that the bucket's rules name for the key. Folder markers and the
// unfinished output of jobs cause no message.
void announce(Store& store, const Bucket& bucket, const Entry& entry);
// Adds a message to the end of an outbox, and creates the outbox if it is missing.
void add_to_outbox(Store& store, const std::string& name, Bytes message);
// Removes messages from an outbox. The reply is an error if they are no longer at its front.
kv::Reply take_arrivals(Store& store, const TakeArrivals& call);
// Returns up to `count` outboxes whose queue names sort after `after`.
std::vector<Outbox> outboxes(Store& store, const std::string& after, size_t count);
// Requires: the outbox holds the message with this number.
Arrival arrival_in(Store& store, const Outbox& outbox, uint64_t number);

}  // namespace asterias::file
