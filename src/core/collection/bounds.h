// core/collection/bounds.h: where an ordered collection has no elements, by the record of its key.
#pragma once

#include <utility>
#include <vector>

#include "base/bytes.h"

namespace asterias::kv {

// The engine keys before the first and behind the last element of the record's Order, each as
// from <= key < to. None if the record has no Order.
std::vector<std::pair<Bytes, Bytes>> beyond_bounds(const Bytes& data_key, const Bytes& record);

}  // namespace asterias::kv
