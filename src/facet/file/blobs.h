// facet/file/blobs.h: the states of blobs (chores.h), and the list of garbage.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

FileOutcome<Opened> open_blob(Store& store, const OpenBlob& call);
FileOutcome<Nothing> abandon_blob(Store& store, const AbandonBlob& call);
FileOutcome<Nothing> forget_garbage(Store& store, const ForgetGarbage& call);

// Returns the numbers of groups of all blobs.
kv::Striping striping_of(Store& store);
// Returns the record of a blob that a commit has sealed and that is not yet garbage.
std::optional<Held> held(Store& store, uint64_t blob);
// Gives an open blob its first reference, unless the extent is empty. Refusals: Expired, Invalid.
FileOutcome<Nothing> seal(Store& store, const Extent& extent);
void hold(Store& store, const Extent& extent);
// Drops one reference to a blob. The blob becomes garbage when its last reference is dropped.
void release(Store& store, const Extent& extent);

std::vector<Garbage> oldest_garbage(Store& store, size_t count);
uint64_t horizon(Store& store);

}  // namespace asterias::file
