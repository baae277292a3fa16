// facet/file/buckets.h: buckets, their rules, and the listing of their objects.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

// A page of large records ends early, when it has about so many bytes.
inline constexpr size_t kPageBytes = 1024 * 1024;

Outcome<Nothing> make_bucket(Store& store, const MakeBucket& call);
Outcome<Count> set_arrivals(Store& store, const SetArrivals& call);
Outcome<Nothing> remove_bucket(Store& store, const RemoveBucket& call);
Outcome<Bucket> find_bucket(Store& store, const FindBucket& call);
Outcome<Buckets> list_buckets(Store& store, const ListBuckets& call);
Outcome<Listing> list_objects(Store& store, const List& call);

}  // namespace asterias::file
