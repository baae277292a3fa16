// service/restore/audit.h: reads every file that a restore of a timeline may need. It needs no
// engine. Threading: one shard.
#pragma once

#include "service/restore/replayer.h"

namespace asterias::restore {

// Returns a sentence for each file that is lost or damaged, and one if two histories are mixed.
// What a sudden end has left unfinished is no problem. The caller awaits the task, so the
// references outlive it.
// Errors: those of the reader.
port::Task<Result<std::vector<std::string>>> audit(Reader& reader, const History& history,
                                                   ReplayProgress progress);

}  // namespace asterias::restore
