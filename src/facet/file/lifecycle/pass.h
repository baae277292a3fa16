// facet/file/lifecycle/pass.h: one step of a pass, which applies a bucket's rules to its uploads,
// objects and other versions, in this order. A pass reads only the prefixes that rules name.
// 1. A step carries over nothing but its position. It reads each version in the command that
//    deletes it, so the decision sees the present rules, tags, locks and newer versions.
// 2. Only Store::surely_passed_ms() makes something due.
#pragma once

#include "facet/file/lifecycle/rules.h"
#include "facet/file/store.h"

namespace asterias::file {

// Goes on until the records read and written reach `work`, and returns how many versions and
// uploads have expired. Requires: Store::surely_passed_ms() and `work` are above 0.
uint64_t advance_pass(Store& store, StoredBucket& bucket, const Lifecycle& lifecycle, Pass& pass,
                      uint64_t work);

}  // namespace asterias::file
