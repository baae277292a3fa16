// A scan has an iterator for each table of level 0, and one for the range tombstones of each. If a
// table cannot be opened, RocksDB before 9.5 leaves the pointer to its tombstones as it was: it
// still points to those of the table before, which are then deleted twice. (Since
// facebook/rocksdb#12805 the pointer owns them.) The linker binds the call to this function, which
// clears the pointer first. module.cmake has the symbol of TableCache::NewIterator for each
// version. The classes in the signature are internal to RocksDB.
#include <cstddef>
#include <cstdint>

#include <rocksdb/version.h>

#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 905

// The parameters that later versions put before the last one.
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 807
#define ADDED_PARAMETERS uint8_t protection_bytes, const uint64_t *sequence,
#define ADDED_ARGUMENTS protection_bytes, sequence,
#elif ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 803
#define ADDED_PARAMETERS uint8_t protection_bytes,
#define ADDED_ARGUMENTS protection_bytes,
#else
#define ADDED_PARAMETERS
#define ADDED_ARGUMENTS
#endif

namespace asterias::engine {

struct Internal;
using In = const Internal&;
using NewIterator = Internal*(Internal* cache, In options, In file_options, In comparator, In file,
                              Internal* aggregator, In extractor, Internal** reader,
                              Internal* histogram, char caller, Internal* arena, bool skip_filters,
                              int level, size_t pinned_size, const Internal* smallest,
                              const Internal* largest, bool unprepared,
                              ADDED_PARAMETERS Internal** tombstones);

NewIterator new_iterator asm("__real_" TABLE_CACHE_NEW_ITERATOR);
NewIterator clear_and_new_iterator asm("__wrap_" TABLE_CACHE_NEW_ITERATOR);

Internal* clear_and_new_iterator(Internal* cache, In options, In file_options, In comparator,
                                 In file, Internal* aggregator, In extractor, Internal** reader,
                                 Internal* histogram, char caller, Internal* arena,
                                 bool skip_filters, int level, size_t pinned_size,
                                 const Internal* smallest, const Internal* largest, bool unprepared,
                                 ADDED_PARAMETERS Internal** tombstones) {
    if (tombstones) *tombstones = nullptr;
    return new_iterator(cache, options, file_options, comparator, file, aggregator, extractor,
                        reader, histogram, caller, arena, skip_filters, level, pinned_size,
                        smallest, largest, unprepared, ADDED_ARGUMENTS tombstones);
}

}  // namespace asterias::engine

#endif
