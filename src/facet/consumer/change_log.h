// facet/consumer/change_log.h: an index of the groups and offsets by their last change, from which
// gateways serve the topic __consumer_offsets.
// 1. Each change gets the next number, and replaces the previous change of the same record. The log
//    holds only keys, so a reader gets the present value.
// 2. The log exists only while readers renew its lease. Without readers, a change costs nothing.
// 3. No number is used twice, even after a restore or a recovery.
// 4. Unless the log is empty, the change before `end` exists. So every reader reaches the end.
#pragma once

#include "facet/consumer/log_calls.h"
#include "facet/consumer/store.h"

namespace asterias::consumer {

// `key` is that of a group or of an offset.
void note_change(Store& store, std::string_view key, bool is_deletion);

Answer<Progress> start_log(Store& store, const StartLog& request);
Answer<Changes> read_log(Store& store, const ReadLog& request);
// Removes some of the deletions that are older than kLogKeptMs.
void clean_log(Store& store);
void drop_log(Store& store);

}  // namespace asterias::consumer
