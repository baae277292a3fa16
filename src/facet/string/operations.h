// facet/string/operations.h: evaluates the operations on strings.
#pragma once

#include "core/store/run.h"

namespace asterias::kv {

// A value longer than this always has the encoding "raw".
inline constexpr size_t kEmbeddedMost = 44;
// Returns the part of a value that a GetRange command selects.
Part range_of(const CommandView& command, uint64_t value_bytes);

// Defined in commands.cc.
Reply get(Run& run);
Reply set(Run& run);
Reply get_del(Run& run);
Reply get_ex(Run& run);
Reply mget(Run& run);
Reply mset(Run& run);
Reply mset_nx(Run& run);
Reply str_len(Run& run);
Reply append(Run& run);
Reply set_range(Run& run);
Reply get_range(Run& run);
Reply incr_by(Run& run);
Reply incr_by_float(Run& run);
// Defined in lcs.cc.
Reply lcs(Run& run);

}  // namespace asterias::kv
