// service/execute/progress_timeout.h: the commands whose timeout measures a lack of progress. It
// starts again whenever a command ahead of them is served (docs/internals/replication.md).
// Threading: a pure function.
#pragma once

#include "base/databases.h"
#include "core/store/command.h"

namespace asterias::execute {

// The other commands keep their first deadline:
// 1. Steps of transactions and orders to a group, because their senders hold up other groups.
// 2. Orders to a copy of the mode `ap`, which must not run after a tombstone has been dropped.
// 3. The counts of INFO and the proxy's rate limits, because their senders can do without them.
inline bool is_patient(const kv::Command& command) {
    if (command.for_group() || command.is_step()) return false;
    if (command.op == kv::Op::Count) return command.number != 1;
    if (command.facet != kv::Facet::None) return command.facet != kv::Facet::Limits;
    return command.op != kv::Op::Call || command.database <= kLastApplicationDatabase;
}

}  // namespace asterias::execute
