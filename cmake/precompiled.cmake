# How far each unit is optimised, and the headers that are compiled once for all units of a layer.

# `hot` code serves requests. `warm` code handles many bytes or events in the background.
# `cold` code runs once for a command of an operator, and compiles in a third of the time.
set(OPTIONS_hot)
set(OPTIONS_warm -O1)
set(OPTIONS_cold -O0)
set(OPTIONS_test -O0)
# An exception in these layers ends the process, so their units need no code that unwinds the stack.
# That code takes about a quarter of their time to compile.
set(LAYERS_WITHOUT_UNWINDING service edge client tool app sim lab node)
if(ASTERIAS_SANITIZE)
  set(OPTIONS_warm)
  set(OPTIONS_cold)
  set(LAYERS_WITHOUT_UNWINDING)
endif()

set(HEADERS_standard
    algorithm array atomic bitset charconv chrono cmath coroutine cstring deque expected filesystem
    functional iterator list map memory mutex optional ranges set source_location span string
    string_view thread unordered_map unordered_set utility variant vector)
# A layer's list has the headers that most of its units read anyway. A change of one of these
# headers compiles the whole layer again. Other layers get only the standard headers.
set(HEADERS_facet core/collection/facet_store.h proto/resp/command_table.h)
set(HEADERS_service port/co_try.h port/sync.h service/cluster/access.h)
set(HEADERS_edge port/co_try.h port/sync.h edge/shared/door.h edge/shared/gateway.h)
set(HEADERS_app client/access.h client/console/text.h core/store/reply/reply.h proto/cli/command.h
                wire/admin/fields.h)
# The modules that declare SEES_NODE get these in place of their layer's list.
set(HEADERS_node ${HEADERS_service} service/cluster/services.h service/node/shard/node_shard.h)

# An upgraded package gives its headers old dates, so Ninja would keep a precompiled header that the
# compiler refuses. The versions of these packages therefore are an input of each such header.
set(versions)
if(EXISTS /var/lib/dpkg/status)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS /var/lib/dpkg/status)
  execute_process(COMMAND dpkg-query -W clang-19 libstdc++-*-dev libc6-dev linux-libc-dev libfmt-dev
                          libgtest-dev OUTPUT_VARIABLE versions ERROR_QUIET)
endif()
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/precompiled/versions.txt CONTENT "${versions}")

# Writes the header `name`.h, which includes the other arguments.
function(write_prelude name)
  list(TRANSFORM ARGN REPLACE "(.+)" "#include <\\1>\n")
  list(JOIN ARGN "" text)
  file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/precompiled/${name}.h CONTENT "${text}")
endfunction()
write_prelude(standard ${HEADERS_standard})  # for the checks in tools/cpp_sources.py

# Compiles the units of `layer` with the options of `level`, and with a precompiled header.
function(compile_as level layer)
  if(layer STREQUAL tool)
    set(layer app)  # their units read the same headers
  endif()
  set(unwinding)
  set(plain standard)
  if(layer IN_LIST LAYERS_WITHOUT_UNWINDING)
    set(unwinding -fignore-exceptions)
    set(plain standard_no_unwinding)
  endif()
  if(NOT HEADERS_${layer} OR ASTERIAS_BATCH LESS 2)
    set(layer ${plain})
  endif()
  # The headers of the standard library differ only between -O0 and all other levels.
  set(kind ${level})
  if(NOT -O0 IN_LIST OPTIONS_${level})
    set(kind hot)
  endif()
  set(header precompiled/${layer}_${kind})
  if(NOT TARGET precompiled_${layer}_${kind})
    set(headers ${HEADERS_standard})
    if(ASTERIAS_BATCH GREATER 1)
      list(APPEND headers ../cmake/common_templates.h ${HEADERS_${layer}})
    endif()
    string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
    separate_arguments(flags UNIX_COMMAND "${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${type}}")
    get_directory_property(options COMPILE_OPTIONS)
    get_directory_property(definitions COMPILE_DEFINITIONS)
    list(FILTER options EXCLUDE REGEX "^SHELL:")
    list(TRANSFORM definitions PREPEND -D)
    if(level STREQUAL test)
      list(APPEND headers gtest/gtest.h)
      list(APPEND definitions -DGTEST_HAS_PTHREAD=1)  # as the target GTest::gtest does
    endif()
    write_prelude(${layer}_${kind} ${headers})
    if(CMAKE_CXX_COMPILER_TARGET)
      list(APPEND flags --target=${CMAKE_CXX_COMPILER_TARGET})
    endif()
    if(CMAKE_SYSROOT)
      list(APPEND flags --sysroot=${CMAKE_SYSROOT})
    endif()
    add_custom_command(OUTPUT ${header}.pch BYPRODUCTS ${header}.pch.sum DEPFILE ${header}.d
                       COMMAND ${CMAKE_SOURCE_DIR}/cmake/precompile.sh ${CMAKE_BINARY_DIR}/${header}
                               ${QUICK_MALLOC} ${CMAKE_CXX_COMPILER} -std=c++2b ${flags} ${options}
                               ${definitions} ${OPTIONS_${kind}} ${unwinding} -I${GENERATED}
                               -I${CMAKE_SOURCE_DIR}/src
                       DEPENDS ${CMAKE_BINARY_DIR}/precompiled/versions.txt cmake/precompile.sh
                               ${CMAKE_BINARY_DIR}/${header}.h
                       COMMENT "Precompiling ${header}.h" VERBATIM)
    add_custom_target(precompiled_${layer}_${kind} DEPENDS ${header}.pch)
  endif()
  set(options ${OPTIONS_${level}} ${PROFILING_${level}} ${unwinding}
              -Xclang -include-pch -Xclang ${CMAKE_BINARY_DIR}/${header}.pch)
  set(inputs ${CMAKE_BINARY_DIR}/${header}.pch ${INPUTS_${level}})
  set_source_files_properties(${ARGN} PROPERTIES COMPILE_OPTIONS "${options}"
                                                 OBJECT_DEPENDS "${inputs}")
endfunction()
