// facet/file/versioning.h: evaluates the calls of versions.h, and holds the rules of object lock.
#pragma once

#include "facet/file/store.h"
#include "facet/file/versions.h"

namespace asterias::file {

FileOutcome<Nothing> set_versioning(Store& store, const SetVersioning& call);
FileOutcome<Nothing> set_object_lock(Store& store, const SetObjectLock& call);
FileOutcome<Written> amend_version(Store& store, const Amend& call);
FileOutcome<kv::Page<Deleted>> delete_versions(Store& store, const Delete& call);
FileOutcome<Versions> list_versions(Store& store, const ListVersions& call);

// Returns true unless the retention has surely ended, or is of the mode Governance and bypassed.
bool is_retained(const Store& store, const Retention& retention, bool bypasses);
// Checks the attributes of a new object, and adds the bucket's default retention if they have none.
FileOutcome<Attributes> attributes_in(Store& store, const StoredBucket& bucket, Attributes asked);

}  // namespace asterias::file
