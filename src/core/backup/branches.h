// core/backup/branches.h: tells the files of one history from those of a cluster that began as a
// copy of the same disks. The stamp of a segment is its shift and its number.
// Threading: pure functions.
#pragma once

#include <set>

#include "core/backup/layout.h"

namespace asterias::backup {

// Returns a higher shift than `before`, which a copy of the cluster would not choose.
uint64_t drawn_shift_after(uint64_t before, uint64_t random);
// Before the level Histories, shifts only count, and their files have no lineage.
bool is_drawn(uint64_t shift);
// The chunks of a shift have numbers above this one, so two copies never write the same file.
uint64_t chunk_numbers_of(uint64_t shift);

// Returns true if one lineage continues the other, or if one of them is empty.
bool is_one_history(const stream::Lineage& a, const stream::Lineage& b);
// Returns true if a cluster with this lineage cannot have written all these segments.
bool has_foreign(const stream::Lineage& own, const std::set<SegmentName>& segments);

}  // namespace asterias::backup
