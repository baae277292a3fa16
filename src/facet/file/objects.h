// facet/file/objects.h: objects appear, move and go. Each call makes all its checks before its
// first write.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

Outcome<Object> stat_object(Store& store, const Stat& call);
Outcome<Entry> commit_object(Store& store, const Commit& call);
Outcome<Entry> copy_object(Store& store, const Copy& call);
Outcome<Count> rename_objects(Store& store, const Rename& call);
Outcome<Count> remove_objects(Store& store, const Remove& call);
Outcome<Count> remove_prefix(Store& store, const RemovePrefix& call);

// Checks the key, the headers and the ETag of a new object, and finds its bucket.
Outcome<StoredBucket*> check_target(Store& store, const Path& path,
                                    const std::vector<Header>& headers, std::string_view etag);
// The object at the path, if the condition holds for it.
Outcome<std::optional<Name>> find_if(Store& store, const Path& path, const Condition& condition);
// `given`, or else an ETag that is made of the ID.
std::string etag_or_own(std::string_view given, uint64_t id);
// Puts the object in the place of `old`. Requires: the manifest holds its blobs.
Entry publish(Store& store, Bucket& bucket, const std::optional<Name>& old, const Object& object);
// The readers of a deleted object have had their time.
void end_grace(Store& store, uint64_t version);

}  // namespace asterias::file
