// facet/consumer/expiry.h: the sweep, which deletes unused offsets, groups and transactional IDs.
// 1. The leader holds every lease in memory, so an idle group or ID has none. It has one entry in
//    an index by time instead, and one lease runs the sweep when the first entry is due.
// 2. Using a group or an ID does not move its entry. The sweep examines the record when the entry
//    is due, and files it again under a later time if it is still in use.
// 3. An entry is due one time of retention after its time, so a new retention applies to all
//    entries. After a restore or a recovery, that time counts from the start again.
// 4. A step is bounded. The next one runs at once if work is left.
#pragma once

#include "facet/consumer/store.h"

namespace asterias::consumer {

void sweep(Store& store);

}  // namespace asterias::consumer
