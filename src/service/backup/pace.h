// service/backup/pace.h: the intervals and sizes of scheduled backups. The simulator lowers them.
#pragma once

#include "base/time.h"
#include "service/backup/limits.def"

namespace asterias::backup {

struct Pace {
    Duration segment = seconds(2);    // between two segments, unless one is full earlier
    Duration progress = seconds(10);  // between two records of the progress
    Duration patrol = seconds(600);   // between two checks of the store
    Duration retry = seconds(2);      // the longest pause after a failure
    int idle_segments = 10;  // while no data changes, so many of them make one (kIdleSegmentMs)
    uint64_t segment_bytes = kSegmentBytes;
    uint64_t chunk_bytes = kChunkBytes;
};

}  // namespace asterias::backup
