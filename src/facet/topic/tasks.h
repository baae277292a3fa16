// facet/topic/tasks.h: what a partition does by itself, and its retention.
// 1. A step is bounded. The partition's timer runs the next one at once if work is left.
// 2. Retention deletes whole batches from the front, by their age or by the size of the partition.
//    It never passes the stable offset.
// 3. The age counts from the append, or from the records' times if the policy has segments. A batch
//    with old times then goes earlier than it would by its append, but only with its whole Segment.
#pragma once

#include "facet/topic/log.h"

namespace asterias::topic {

// Both make sure that the timer is set for what has just been appended.
void plan_background_tasks(Log& log);
void plan_tasks_behind_marker(Log& log);

// One step of retention, of compaction and of forgetting producers.
void run_background_tasks(Log& log);

// Moves the start to `offset`, or to the end if that is -1. The tasks delete what lies before.
Refusal trim(Log& log, int64_t offset);

}  // namespace asterias::topic
