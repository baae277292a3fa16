// core/collection/scores.h: how the score of a member is stored: as its value, and as the
// beginning of its position in a RankIndex.
#pragma once

#include "core/collection/collection.h"

namespace asterias::kv {

inline constexpr size_t kScoreBytes = 8;

Bytes value_of(double score);
double score_of(const Bytes& value);
// Bits that sort like the number.
uint64_t sortable(double score);
double from_sortable(uint64_t bits);
// The position of a member; without a name, one before all members with that score.
Bytes position(double score, std::string_view member = {});
// True if the order of a sorted set has this member with this value.
bool is_ordered(Collection& set, std::string_view name, const Bytes& value);

}  // namespace asterias::kv
