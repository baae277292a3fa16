# The programs. Each has a main.cc in a module, and links that module.
targets_of(early_libraries ${EARLY_MODULES})
add_library(program_main OBJECT src/app/main.cc)
target_link_libraries(program_main PUBLIC ${early_libraries})
target_precompile_headers(program_main REUSE_FROM precompiled)
target_compile_options(program_main PRIVATE ${COLD_OPTIONS})
target_link_options(program_main INTERFACE LINKER:-z,relro,-z,now)  # read-only table of symbols
add_executable(asterias)
target_link_libraries(asterias PRIVATE program_main asterias_app)

# `./dev up` starts its cluster with this program, which lacks the modules with a cli_late.def.
add_executable(asterias-early EXCLUDE_FROM_ALL)
target_link_libraries(asterias-early PRIVATE program_main asterias_app_early)
set_target_properties(asterias-early PROPERTIES OUTPUT_NAME asterias RUNTIME_OUTPUT_DIRECTORY early)

add_executable(asterias-sim sim/main.cc)
target_link_libraries(asterias-sim PRIVATE asterias_sim)

# A quicker allocator for the programs that run for long (docs/internals/adr/0020-jemalloc.md).
# Nothing names it: linked first, it takes the place of malloc. Sanitizers bring their own.
if(NOT ASTERIAS_SANITIZE)
  find_library(ASTERIAS_JEMALLOC jemalloc REQUIRED)
  target_link_libraries(program_main INTERFACE ${ASTERIAS_JEMALLOC})
  target_link_libraries(asterias-sim PRIVATE ${ASTERIAS_JEMALLOC})
endif()

add_executable(sim-traffic sim/world/main.cc)
target_link_libraries(sim-traffic PRIVATE asterias_sim_world)

add_executable(raft-explore sim/explore/main.cc)
target_link_libraries(raft-explore PRIVATE asterias_sim_explore)

# Judges histories that real clients recorded: tests/faults/test_kill_nodes.py.
add_executable(check-history sim/check/main.cc)
target_link_libraries(check-history PRIVATE asterias_sim_check)
