// Stands in for the sources of a module that has only headers; see cmake/modules.cmake.
