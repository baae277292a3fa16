// facet/all/notices.h: what a command did to its keys, in the words of Redis' keyspace
// notifications. Most names follow from the command and its writes; a command whose events depend
// on more than that names them itself, with Run::notify().
#pragma once

#include "core/store/run.h"

namespace asterias::kv {

// Requires: the run is finished.
void add_notices(const Run& run, std::vector<Notice>& notices);
// The same for a run of TypeOperations::on_due.
void add_due_notices(const Run& run, std::vector<Notice>& notices);
// Keeps only the last notice of each name for each key.
void drop_repeated(std::vector<Notice>& notices);

}  // namespace asterias::kv
