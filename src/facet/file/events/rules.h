// facet/file/events/rules.h: stores the event rules of buckets, and applies them to each change.
#pragma once

#include <span>

#include "facet/file/events/calls.h"
#include "facet/file/store.h"

namespace asterias::file {

FileOutcome<Nothing> set_event_rules(Store& store, const SetEventRules& call);
FileOutcome<EventRules> read_event_rules(Store& store, const ReadEventRules& call);

// Stores an event for each rule of the bucket that selects this change. `name` is the version that
// the change has created, amended or destroyed. Only a new object has `headers`.
void report_event(Store& store, const StoredBucket& bucket, EventKind kind, const std::string& key,
                  const Name& name, std::span<const Header> headers = {});

}  // namespace asterias::file
