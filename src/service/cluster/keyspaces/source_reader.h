// service/cluster/keyspaces/source_reader.h: reads the records or the changes of the source of a
// move (core/catalogue/changes.h). Threading: it blocks, so it runs on a thread of the engine.
#pragma once

#include "service/cluster/keyspaces/slice.h"

namespace asterias::node {

// Errors: those of the engine; Corrupt; Conflict (the group is no longer tracked).
Result<Slice> read_source(port::EngineSnapshot& view, const SliceOf& what);

}  // namespace asterias::node
