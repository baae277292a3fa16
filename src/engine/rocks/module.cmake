module(DEPS base port
       HEAVY RocksDB::rocksdb Threads::Threads
       TEST_DEPS engine/conformance
       TEST_HEAVY RocksDB::rocksdb)
# src/engine/rocks/job_keys.cc, src/engine/rocks/tombstones.cc
string(CONCAT new_iterator  # TableCache::NewIterator
    _ZN7rocksdb10TableCache11NewIteratorERKNS_11ReadOptionsERKNS_11FileOptionsERKNS_
    21InternalKeyComparatorERKNS_12FileMetaDataEPNS_18RangeDelAggregatorERKSt10shared_ptr
    IKNS_14SliceTransformEEPPNS_11TableReaderEPNS_13HistogramImplENS_17TableReaderCallerE
    PNS_5ArenaEbimPKNS_11InternalKeyESV_bPPNS_25TruncatedRangeDelIteratorE)
target_link_options(asterias_engine_rocks INTERFACE
    LINKER:--wrap=_ZN7rocksdb15CompactionState15SmallestUserKeyEv
    LINKER:--wrap=_ZN7rocksdb15CompactionState14LargestUserKeyEv
    LINKER:--wrap=${new_iterator})
