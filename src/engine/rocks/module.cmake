module(DEPS base port wire
       HEAVY RocksDB::rocksdb Threads::Threads
       TEST_DEPS engine/conformance
       TEST_HEAVY RocksDB::rocksdb)

# The engine depends on details of RocksDB, so a version is accepted only after its source was read
# and the tests were run (README.md, Versions of RocksDB).
if(RocksDB_VERSION VERSION_LESS 7.8 OR RocksDB_VERSION VERSION_GREATER_EQUAL 10 OR
   RocksDB_VERSION MATCHES "^9\\.[01]\\.")
  message(FATAL_ERROR "RocksDB ${RocksDB_VERSION} in ${RocksDB_DIR} is not supported. Use a "
                      "version from 7.8 to 8.11 or from 9.2 to 9.11; -DRocksDB_DIR=FOLDER "
                      "selects one. src/engine/rocks/README.md has the reasons.")
endif()

# The functions of RocksDB that job_keys.cc, tombstones.cc, zero_tombstones.cc and
# install_level.cc replace.
set(wrapped _ZN7rocksdb15CompactionState15SmallestUserKeyEv
            _ZN7rocksdb15CompactionState14LargestUserKeyEv)
if(RocksDB_VERSION VERSION_LESS 9.5)
  set(added "")  # ADDED_PARAMETERS of tombstones.cc
  if(RocksDB_VERSION VERSION_GREATER_EQUAL 8.7)
    set(added hPKm)
  elseif(RocksDB_VERSION VERSION_GREATER_EQUAL 8.3)
    set(added h)
  endif()
  string(CONCAT new_iterator
      _ZN7rocksdb10TableCache11NewIteratorERKNS_11ReadOptionsERKNS_11FileOptionsERKNS_
      21InternalKeyComparatorERKNS_12FileMetaDataEPNS_18RangeDelAggregatorERKSt10shared_ptr
      IKNS_14SliceTransformEEPPNS_11TableReaderEPNS_13HistogramImplENS_17TableReaderCallerE
      PNS_5ArenaEbimPKNS_11InternalKeyESV_b ${added} PPNS_25TruncatedRangeDelIteratorE)
  list(APPEND wrapped ${new_iterator})
  target_compile_definitions(asterias_engine_rocks
                             PRIVATE TABLE_CACHE_NEW_ITERATOR="${new_iterator}")
endif()
if(RocksDB_VERSION VERSION_LESS 7.10)
  string(CONCAT add_range_dels
      _ZN7rocksdb17CompactionOutputs12AddRangeDelsEPKNS_5SliceES3_RNS_24CompactionIterationStatsEb
      RKNS_21InternalKeyComparatorEmRS2_RKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE)
  list(APPEND wrapped ${add_range_dels})
  target_compile_definitions(asterias_engine_rocks PRIVATE ADD_RANGE_DELS="${add_range_dels}")
else()
  set(overlaps _ZNK7rocksdb16ColumnFamilyData26RangeOverlapWithCompactionERKNS_5SliceES3_i)
  list(APPEND wrapped ${overlaps})
  target_compile_definitions(asterias_engine_rocks PRIVATE OVERLAPS_COMPACTION="${overlaps}")
endif()

# The linker can only redirect a call from one object file to another, and says nothing if there is
# none. So the static library must have such a call for each function.
get_target_property(rocksdb_library RocksDB::rocksdb LOCATION)
list(TRANSFORM wrapped PREPEND "-e" OUTPUT_VARIABLE patterns)
execute_process(COMMAND ${CMAKE_NM} --undefined-only ${rocksdb_library}
                COMMAND grep -F ${patterns} OUTPUT_VARIABLE called ERROR_QUIET)
foreach(symbol IN LISTS wrapped)
  if(NOT called MATCHES " ${symbol}\n")
    message(FATAL_ERROR "${CMAKE_NM} finds no call of ${symbol} in ${rocksdb_library}, so the "
                        "guard against a crash in that function would not apply. Use a static "
                        "library of unchanged RocksDB, built without link-time optimisation "
                        "(src/engine/rocks/README.md, Versions of RocksDB).")
  endif()
  target_link_options(asterias_engine_rocks INTERFACE LINKER:--wrap=${symbol})
endforeach()
