// facet/consumer/offsets.h: the committed offsets of groups, and those that wait for a transaction.
// Table::TopicGroup has an entry for each topic in which a group has offsets.
#pragma once

#include "facet/consumer/store.h"

namespace asterias::consumer {

Answer<Done> commit_offsets(Store& store, const Commit& request);
Answer<Offsets> read_offsets(Store& store, const ReadOffsets& request);
Offset offset_of(Partition partition, const OffsetRecord& record);

// Returns the topics in which the group has offsets.
std::vector<std::string> topics_of_group(Store& store, const std::string& group);
// Returns the names of groups from `from` on. They include all that have offsets in `topic`, or all
// groups if `topic` is empty.
kv::Page<std::string> groups_from(Store& store, const std::string& topic, const std::string& from,
                                  size_t count);

Answer<Spared> delete_offsets(Store& store, const DeleteOffsets& request);
// Refused while the group has members, or a transaction has offsets for it.
Answer<Progress> delete_group(Store& store, const Delete& request);
// One step. A group that has nothing else goes with its offsets.
void delete_offsets_of_topic(Store& store, const std::string& topic, const std::string& topic_id);
// Deletes the group's expired offsets, and files the group again if it still exists.
void expire_offsets(Store& store, const std::string& name);

// Adds the offsets to those of an open transaction.
Answer<Done> hold_offsets(Store& store, const Commit& request, TransactionRecord& transaction);
void release_offsets(Store& store, TransactionRecord& transaction, bool commits);

}  // namespace asterias::consumer
