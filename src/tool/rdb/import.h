// tool/rdb/import.h: the parts of the import of a file that the import from a Redis shares.
// Threading: one thread.
#pragma once

#include <span>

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

// Names the data of modules that the file has beside the values of keys.
void name_module_data(const rdb::FileReader::Rest& rest, const Caller& caller);

struct NamedFile {
    TransferFile file;
    std::string name;  // for errors
};
// As run_import(), for temporary files. All of them are checked before the first write.
Result<int> import_fetched(std::span<const NamedFile> files, Link& link,
                           const TransferOptions& options, const Caller& caller);

}  // namespace asterias::app
