# Depends on the folder of each row of types.def.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS src/facet/types/types.def)
file(STRINGS src/facet/types/types.def types REGEX "^DATA_TYPE")
list(TRANSFORM types REPLACE "^[^,]*,[^,]*, ([a-z_]+),.*" "facet/\\1")

module(DEPS base wire/rdb core/store core/collection ${types})
