// A compaction reports the first and the last key that it wrote, for listeners of which there are
// none here. RocksDB 7.8 to 9.11 asks for them also when the compaction failed. If the compaction
// had begun a table for a range tombstone only, the table has no key, and an assertion ends the
// process. The linker binds the question to these functions (module.cmake, --wrap). As members of
// CompactionState they take it as their only argument.
#include <rocksdb/slice.h>

namespace asterias::engine {

rocksdb::Slice no_smallest_key(void* job) asm(
    "__wrap__ZN7rocksdb15CompactionState15SmallestUserKeyEv");
rocksdb::Slice no_largest_key(void* job) asm(
    "__wrap__ZN7rocksdb15CompactionState14LargestUserKeyEv");

rocksdb::Slice no_smallest_key(void*) { return {}; }
rocksdb::Slice no_largest_key(void*) { return {}; }

}  // namespace asterias::engine
