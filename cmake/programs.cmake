# The programs. Each has a main.cc in a module, and links that module.
add_executable(asterias src/app/main.cc)
target_link_libraries(asterias PRIVATE asterias_app)
target_compile_options(asterias PRIVATE ${COLD_OPTIONS})
target_link_options(asterias PRIVATE LINKER:-z,relro,-z,now)  # its table of symbols is read-only
add_executable(asterias-sim sim/main.cc)
target_link_libraries(asterias-sim PRIVATE asterias_sim)

# A quicker allocator for the programs that run for long (docs/internals/adr/0020-jemalloc.md).
# Nothing names it: linked first, it takes the place of malloc. Sanitizers bring their own.
if(NOT ASTERIAS_SANITIZE AND NOT ASTERIAS_FUZZ)
  find_library(ASTERIAS_JEMALLOC jemalloc REQUIRED)
  target_link_libraries(asterias PRIVATE ${ASTERIAS_JEMALLOC})
  target_link_libraries(asterias-sim PRIVATE ${ASTERIAS_JEMALLOC})
endif()

add_executable(sim-traffic sim/world/main.cc)
target_link_libraries(sim-traffic PRIVATE asterias_sim_world)

add_executable(raft-explore sim/explore/main.cc)
target_link_libraries(raft-explore PRIVATE asterias_sim_explore)

# Judges histories that real clients recorded: tests/faults/test_kill_nodes.py.
add_executable(check-history sim/check/main.cc)
target_link_libraries(check-history PRIVATE asterias_sim_check)
