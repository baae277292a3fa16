// facet/queue/tasks.h: the work that follows from a command, or from the time.
#pragma once

#include "facet/queue/store.h"

namespace asterias::queue {

// Does the tasks that the command has caused so far, while its budget lasts.
void do_wanted(Store& store);
// The end of every write. It also serves the timers that are due, so they keep up with any load.
void conclude(Store& store);
// The leader's timer has run out.
void on_timer(Store& store);

}  // namespace asterias::queue
