// facet/file/buckets.h: buckets, their rules, and the listing of their objects.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

// A page of large records ends early, when it has about so many bytes.
inline constexpr size_t kPageBytes = 1024 * 1024;

Outcome<Nothing> serve(Store& store, const MakeBucket& call);
Outcome<Count> serve(Store& store, const SetArrivals& call);
Outcome<Nothing> serve(Store& store, const RemoveBucket& call);
Outcome<Bucket> serve(Store& store, const FindBucket& call);
Outcome<Buckets> serve(Store& store, const ListBuckets& call);
Outcome<Listing> serve(Store& store, const List& call);

}  // namespace asterias::file
