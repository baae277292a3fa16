# The standard library's headers are a third of the time that a file takes to compile, so they are
# compiled once: `precompiled` for the product, `precompiled_tests` with GoogleTest.
set(standard_headers
    <algorithm> <array> <atomic> <bitset> <charconv> <chrono> <cmath> <coroutine> <cstring> <deque>
    <expected> <filesystem> <functional> <iterator> <list> <map> <memory> <mutex> <optional>
    <ranges> <set> <source_location> <span> <string> <string_view> <thread> <unordered_map>
    <unordered_set> <utility> <variant> <vector>)

# A precompiled header names absolute paths, so it is never taken from the compiler cache, and the
# cache knows it by a checksum of the headers that it was made from (CCACHE_PCH_EXTSUM).
# CMake would also name the header itself, by a path that the cache does not make relative.
set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)

# An upgraded package gives its headers old dates, so Ninja keeps a precompiled header that the
# compiler refuses. It is therefore made anew whenever packages have changed.
set(installed_packages /var/lib/dpkg/status)
if(EXISTS ${installed_packages})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${installed_packages})
endif()

function(precompiled target)
  add_library(${target} OBJECT cmake/empty_module.cc)
  target_precompile_headers(${target} PRIVATE ${ARGN})
  set_target_properties(${target} PROPERTIES CXX_COMPILER_LAUNCHER "")
  list(TRANSFORM ARGN REPLACE "(.+)" "#include \\1\n")
  list(JOIN ARGN "" text)
  set(stem ${CMAKE_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx.pch)
  if(EXISTS ${installed_packages} AND ${installed_packages} IS_NEWER_THAN ${stem})
    file(REMOVE ${stem})
  endif()
  file(WRITE ${stem}.cc "${text}")
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -E ${stem}.cc OUTPUT_VARIABLE expanded
                  COMMAND_ERROR_IS_FATAL ANY)
  string(REPLACE ${stem} "" expanded "${expanded}")
  string(SHA256 sum "${expanded}")
  file(CONFIGURE OUTPUT ${stem}.sum CONTENT ${sum})
endfunction()

precompiled(precompiled ${standard_headers})
set(COLD_OPTIONS -O1)
if(CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo AND NOT ASTERIAS_SANITIZE)
  list(APPEND COLD_OPTIONS -g0)  # a profile or a stack trace still names the functions
endif()

# The code of tests is long and runs once: optimising it takes longer than it saves.
set(TEST_OPTIONS -O0)
precompiled(precompiled_tests ${standard_headers} <gtest/gtest.h>)
target_compile_options(precompiled_tests PRIVATE ${TEST_OPTIONS})
target_link_libraries(precompiled_tests PRIVATE GTest::gtest)
