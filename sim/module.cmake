module(COLD DEPS base wire proto/cli sim/replay lab/experiments sim/scenario sim/world)
# The texts of its scenarios are part of the program.
file(GLOB scenarios CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/sim/scenarios/*.txt)
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/house_scenarios.cc
                   COMMAND ${CMAKE_COMMAND} -DOUT=${CMAKE_BINARY_DIR}/house_scenarios.cc
                           "-DTEXTS=${scenarios}" -P ${CMAKE_SOURCE_DIR}/cmake/embed_scenarios.cmake
                   DEPENDS ${scenarios} cmake/embed_scenarios.cmake VERBATIM)
target_sources(asterias_sim PRIVATE ${CMAKE_BINARY_DIR}/house_scenarios.cc)
