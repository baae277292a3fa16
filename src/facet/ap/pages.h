// facet/ap/pages.h: what a copy shows of itself to be compared or handed over. Each function
// answers the verb of its name (request_batch.h), and changes nothing.
#pragma once

#include "facet/ap/key.h"

namespace asterias::ap {

Report branch_sums(Copy& copy, const Mask& mask);
Report segment_sums(Copy& copy, const Mask& mask);
Report key_sums(Copy& copy, const Mask& mask, const Bytes& from);
Report bucket_sums(Copy& copy, const Bytes& key);

Report fetch_cells(Copy& copy, const std::vector<Item>& parts, Bytes from);
Report unsynced_cells(Copy& copy, const Mask& mask, const Bytes& from);
Report tombstones(Copy& copy, const Mask& mask, const Bytes& from, uint64_t until);

// Adds the cell with its mark for Confirm, and before it the head, unless that has been added.
void add_cell(Key& key, const Bytes& cell, std::vector<Item>& items);

}  // namespace asterias::ap
