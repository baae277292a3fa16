// tool/rdb/import.h: the parts of the import of a file that the import from a Redis shares.
// Threading: one thread.
#pragma once

#include "tool/transfer/transfer_file.h"
#include "tool/transfer/transfer_link.h"
#include "wire/rdb/file.h"

namespace asterias::app {

// Without a name, in the directory for temporary files.
Result<TransferFile> scratch_file();
// The file outlives it.
rdb::FileReader reader_of(const TransferFile& file);

// Why a key or an element cannot be taken, or nullptr.
const char* obstacle(const rdb::Key& key, const Link::Cluster& cluster);
const char* obstacle(rdb::Type type, const rdb::Element& element, const Link::Cluster& cluster);
inline constexpr const char* kValueTooLong = "a value is longer than value-bytes-max";

// As run_import(), for a temporary file. `options.file` names it in errors.
Result<int> import_fetched(const TransferFile& file, Link& link, const TransferOptions& options,
                           const Caller& caller);

}  // namespace asterias::app
