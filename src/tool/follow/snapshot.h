// tool/follow/snapshot.h: an RDB file on its way into a Target. Unlike the import of a file, it
// leaves nothing out: later writes would build on a key that is missing.
// Errors: those of Target; Conflict for a key that the cluster cannot take. Threading: one thread.
#pragma once

#include "tool/follow/target.h"
#include "wire/rdb/file.h"

namespace asterias::app::follow {

// Receives a key, and how many bytes of the file were read. Its error ends the reading.
using KeyVisitor = std::function<Result<>(const KeyName&, uint64_t)>;

// Reads all of the file, and writes nothing. Errors: also Corrupt.
Result<rdb::FileReader::Rest> check_snapshot(const TransferFile& file, const Link& link,
                                             const KeyVisitor& checked);

// Writes the keys that have not expired, over those that exist.
Result<> load_snapshot(const TransferFile& file, Target& target, const KeyVisitor& loaded);

}  // namespace asterias::app::follow
