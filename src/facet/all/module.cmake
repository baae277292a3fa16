# Every folder of src/facet that has a commands.def is a part of the program.
file(GLOB rows RELATIVE ${CMAKE_SOURCE_DIR}/src CONFIGURE_DEPENDS src/facet/*/commands.def)
list(REMOVE_ITEM rows facet/all/commands.def)
list(TRANSFORM rows REPLACE "/commands.def" "" OUTPUT_VARIABLE facets)
list(TRANSFORM rows REPLACE "(.+)" "#include \"\\1\"\n")
list(JOIN rows "" text)
file(CONFIGURE OUTPUT ${GENERATED}/facet/all/gathered.def CONTENT "${text}")

module(DEPS base core/store proto/resp facet/parse facet/types facet/lua ${facets}
       TEST_DEPS wire core/collection)
