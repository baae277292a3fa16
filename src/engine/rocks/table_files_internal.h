// engine/rocks/table_files_internal.h: reads of table files that must not wait for a disk.
// A shard reads with an ordinary DB::Get or iterator while a NoWait lives. Then a table file
// answers what the operating system has in memory, and refuses the rest. RocksDB makes some error
// of a refusal, or goes on without the block (a filter that cannot be read matches every key); so
// whatever it answers is dropped, and a thread that may wait asks again.
// Nothing of a refusal stays behind in RocksDB 7.8.3:
//   1. Blocks enter the cache only after a read that succeeded (MaybeReadBlockAndLoadToCache).
//   2. Tables are not opened under a NoWait, and a failed opening is not kept (TableCache).
//   3. Reads report to no error handler; only flushes, compactions and manifests do.
#pragma once

#include <memory>
#include <optional>

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include "base/log.h"

namespace asterias::engine {

// Of this thread; one at a time.
class NoWait {
public:
    NoWait();
    ~NoWait();
    NoWait(const NoWait&) = delete;
    NoWait& operator=(const NoWait&) = delete;

    // Some read would have waited: the answer that came with it means nothing.
    bool refused() const;

    // For file systems. holds(): one lives on this thread. refuse(): the answer of a read that
    // would wait.
    static bool holds();
    static rocksdb::IOStatus refuse();
};

// How tables are read: from descriptors of our own, where `base` is the real environment, or else
// as `base` reads them, which then obeys NoWait itself. Tables are opened by threads that may wait.
// `base` outlives it. `log` is told once if the file system cannot read without waiting.
std::unique_ptr<rocksdb::Env> make_table_env(rocksdb::Env* base, bool real, std::optional<Log> log);

}  // namespace asterias::engine
