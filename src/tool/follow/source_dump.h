// tool/follow/source_dump.h: RDB files that are made of the DUMP of keys, for a Redis that
// refuses PSYNC and for keys in doubt. The files are temporary, and have no checksum.
// Errors: those of Source. Threading: one thread.
#pragma once

#include <span>

#include "tool/follow/source.h"
#include "tool/rdb/export.h"

namespace asterias::app::follow {

// Returns the keys of one page, and moves the cursor.
Result<std::vector<KeyName>> scan_page(Source& source, uint64_t database, std::string& cursor);
// All keys and functions, each as of its own moment. A key may occur twice. If the counts of Redis
// have stayed the same, the file announces the number of keys without a TTL.
Result<TransferFile> scan_all(Source& source, const Caller& caller, const StopAsked& stop_asked);
// What the user is told before that. `refusal` is the answer to PSYNC.
std::string scan_warning(std::string_view refusal);

struct Moment {
    std::vector<KeyName> names;
    TransferFile file;    // those of the keys that exist
    std::string history;  // the replication ID, or empty if Redis does not tell it
    uint64_t offset = 0;
};
// Visits the keys in the order of their moments. There can be several moments in a Redis Cluster,
// where a transaction has only one slot.
Result<> dump_keys(Source& source, std::span<const KeyName> keys,
                   const std::function<Result<>(const Moment&)>& visit);

}  // namespace asterias::app::follow
