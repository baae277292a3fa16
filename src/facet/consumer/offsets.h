// facet/consumer/offsets.h: the committed offsets of groups, and those that wait for a transaction.
#pragma once

#include "facet/consumer/store.h"

namespace asterias::consumer {

Answer<Done> commit_offsets(Store& store, const Commit& request);
Answer<Offsets> read_offsets(Store& store, const ReadOffsets& request);
// Refused while the group has members, or a transaction has offsets for it.
Answer<Done> delete_group(Store& store, const Delete& request);
// One step. A group that has nothing else goes with its offsets.
void delete_offsets_of_topic(Store& store, const std::string& topic, const std::string& topic_id);

// Adds the offsets to those of an open transaction.
Answer<Done> hold_offsets(Store& store, const Commit& request, std::vector<PendingOffset>& held);
void release_offsets(Store& store, const std::vector<PendingOffset>& held, bool commits);

}  // namespace asterias::consumer
