// A manifest is a log of records, each with a type in its header. If damage turns that type into
// one of a recycled log, RocksDB 9.10 reads the same header again for ever (ReadPhysicalRecord
// returns kBadRecord without moving on), and earlier versions take the record for the end of the
// log. A manifest never has such a type, so the guard replaces it with one that has no meaning.
// RocksDB then judges the record by its length and checksum, like any other damage.
#pragma once

#include <memory>

namespace rocksdb {
class FSSequentialFile;
}

namespace asterias::engine {

std::unique_ptr<rocksdb::FSSequentialFile> guard_manifest(
    std::unique_ptr<rocksdb::FSSequentialFile> manifest);

}  // namespace asterias::engine
