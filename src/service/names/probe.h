// service/names/probe.h: one health check. It connects to the numeric address of the instance and
// to nothing else: no name is resolved, and no redirect is followed. It reports at most the status
// of a response, never its content. Threading: one shard.
#pragma once

#include "facet/names/entry.h"
#include "port/shard.h"
#include "port/task.h"

namespace asterias::names {

// Returns why the instance fails, or an empty text. Errors: Limit (this node cannot ask), Closed.
// `stops` outlives the task, which ends within a second once that is true.
port::Task<Result<std::string>> probe(port::Shard& shard, InstancePtr instance, const bool& stops);

}  // namespace asterias::names
