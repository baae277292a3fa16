// facet/types/types.h: finds the operations of a data type.
#pragma once

#include "core/collection/type_operations.h"

namespace asterias::kv {

const TypeOperations& operations_of(Type type);
// The type that a dump of Redis holds, if RESTORE can fill one.
std::optional<Type> restored_from(rdb::Type dumped);

// The engine keys before the first and behind the last element of the record's RankIndex, each as
// from <= key < to. None if the record has no RankIndex.
std::vector<std::pair<Bytes, Bytes>> beyond_bounds(const Bytes& data_key, const Bytes& record);

}  // namespace asterias::kv
