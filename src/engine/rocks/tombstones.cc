// A scan has an iterator for each table of level 0, and one for the range tombstones of each. If a
// table cannot be opened, RocksDB 7.8 leaves the pointer to its tombstones as it was: it still
// points to those of the table before, which are then deleted twice. (Since facebook/rocksdb#12805
// the pointer owns them.) The linker binds the call to this function, which clears the pointer
// first: module.cmake, --wrap. The classes in the signature are internal to RocksDB.
#include <cstddef>

#define TABLE_CACHE_NEW_ITERATOR                                                            \
    "_ZN7rocksdb10TableCache11NewIteratorERKNS_11ReadOptionsERKNS_11FileOptionsERKNS_"      \
    "21InternalKeyComparatorERKNS_12FileMetaDataEPNS_18RangeDelAggregatorERKSt10shared_ptr" \
    "IKNS_14SliceTransformEEPPNS_11TableReaderEPNS_13HistogramImplENS_17TableReaderCallerE" \
    "PNS_5ArenaEbimPKNS_11InternalKeyESV_bPPNS_25TruncatedRangeDelIteratorE"

namespace asterias::engine {

struct Internal;
using In = const Internal&;
using NewIterator = Internal*(Internal* cache, In options, In file_options, In comparator, In file,
                              Internal* aggregator, In extractor, Internal** reader,
                              Internal* histogram, char caller, Internal* arena, bool skip_filters,
                              int level, size_t pinned_size, const Internal* smallest,
                              const Internal* largest, bool unprepared, Internal** tombstones);

NewIterator new_iterator asm("__real_" TABLE_CACHE_NEW_ITERATOR);
NewIterator clear_and_new_iterator asm("__wrap_" TABLE_CACHE_NEW_ITERATOR);

Internal* clear_and_new_iterator(Internal* cache, In options, In file_options, In comparator,
                                 In file, Internal* aggregator, In extractor, Internal** reader,
                                 Internal* histogram, char caller, Internal* arena,
                                 bool skip_filters, int level, size_t pinned_size,
                                 const Internal* smallest, const Internal* largest, bool unprepared,
                                 Internal** tombstones) {
    if (tombstones) *tombstones = nullptr;
    return new_iterator(cache, options, file_options, comparator, file, aggregator, extractor,
                        reader, histogram, caller, arena, skip_filters, level, pinned_size,
                        smallest, largest, unprepared, tombstones);
}

}  // namespace asterias::engine
