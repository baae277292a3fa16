// service/replica/modes/dry_run.h: evaluates a command against what the engine of any replica
// holds. Nothing is written.
#pragma once

#include "core/store/evaluation.h"
#include "port/engine.h"

namespace asterias::replica {

// Sets the view of `context`, and passes on what the view throws. Errors: those of decode_record(),
// Corrupt, and Limit (the records are too large for a reply).
Result<kv::Evaluation> dry_run(kv::View& view, const kv::Command& command, kv::Context context);
// The same on a thread of the engine. The errors of the engine are returned, too.
Result<kv::Evaluation> dry_run(port::EngineSnapshot& engine, const kv::Command& command,
                               kv::Context context);

}  // namespace asterias::replica
