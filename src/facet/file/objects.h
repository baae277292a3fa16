// facet/file/objects.h: creates, copies, renames and removes objects. Each call makes all its
// checks before its first write.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

FileOutcome<Object> stat_object(Store& store, const Stat& call);
FileOutcome<Written> commit_object(Store& store, const Commit& call);
FileOutcome<Written> copy_object(Store& store, const Copy& call);
FileOutcome<Count> rename_objects(Store& store, const Rename& call);
FileOutcome<Count> remove_objects(Store& store, const Remove& call);
FileOutcome<Count> remove_prefix(Store& store, const RemovePrefix& call);

// Checks the key, the headers and the ETag of a new object, and finds its bucket.
FileOutcome<StoredBucket*> check_target(Store& store, const Path& path,
                                        const std::vector<Header>& headers, std::string_view etag);
// Returns the object at the path, if any, or a refusal if the condition does not hold.
FileOutcome<std::optional<Name>> find_if(Store& store, const Path& path,
                                         const Condition& condition);
// Returns the object with this ID, or the current one, if it exists and the condition holds for it.
FileOutcome<Name> find_object(Store& store, const StoredBucket& bucket, const std::string& key,
                              VersionId id, const Condition& condition);
// Returns `given`, or an ETag derived from the ID if `given` is empty.
std::string etag_or_own(std::string_view given, uint64_t id);
// Stores the object as the successor of `old`. Requires: the manifest already holds references to
// its blobs, and attributes_in() has returned the attributes.
Written publish(Store& store, StoredBucket& bucket, const std::optional<Name>& old,
                const Object& object, EventKind cause);
// Requires: the version is not a delete marker.
Manifest manifest_of(Store& store, const Name& name);
// Ends the grace period for the readers of a deleted object, and releases its blobs.
void end_grace(Store& store, uint64_t version);

}  // namespace asterias::file
