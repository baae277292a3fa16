module(COLD DEPS base wire/json port service/rpc service/router service/cluster service/node
            edge/http)
file(GLOB page CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/edge/dashboard/page/*)
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/dashboard_page.cc
                   COMMAND ${CMAKE_COMMAND} -DOUT=${CMAKE_BINARY_DIR}/dashboard_page.cc
                           "-DFILES=${page}" -P ${CMAKE_SOURCE_DIR}/cmake/embed_page.cmake
                   DEPENDS ${page} cmake/embed_page.cmake VERBATIM)
target_sources(asterias_edge_dashboard PRIVATE ${CMAKE_BINARY_DIR}/dashboard_page.cc)
