// service/restore/audit.h: reads every file that a restore of a timeline may need. It needs no
// engine. Threading: one shard.
#pragma once

#include "service/restore/replayer.h"

namespace asterias::restore {

// Returns a sentence for each file that is lost or damaged, and one if two histories are mixed.
// A sudden end may leave holes among the last segments, which are no problem. A torn segment looks
// like a damaged one, so it is reported unless a later shipper has written its number again.
// The caller awaits the task, so the references outlive it.
// Errors: those of the reader.
port::Task<Result<std::vector<std::string>>> audit(Reader& reader, const History& history,
                                                   ReplayProgress progress);

}  // namespace asterias::restore
