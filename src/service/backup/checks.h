// service/backup/checks.h: checks that the store still has its files. A file that seems to be
// missing leads to a new backup, and never to a deletion.
// `shift` outlives the tasks, and their errors are those of the store. Threading: shard 0.
#pragma once

#include "service/backup/shift.h"

namespace asterias::backup {

// Checks that all chunks of the bases are listed, and reads some of them in turn. The next backup
// then reuses no chunk that is lost.
port::Task<Result<>> check_chunks(Shift& shift);

// Looks for the newest backup and its segments, which a restore to the latest moment needs.
// Requires: there is such a backup, and no other one is being made.
port::Task<Result<>> check_segments(Shift& shift);

// Calls Shift::check_history() until the shift ends: often at first, because two copies of a
// cluster that start together each find the store unchanged.
port::Task<> watch_history(Shift& shift);

}  // namespace asterias::backup
