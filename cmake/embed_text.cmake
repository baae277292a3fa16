# cmake -DOUT=FILE -DTEXT=FILE -DHEADER=HEADER -DFUNCTION=NAME -P embed_text.cmake:
# a .cc in which this function, which the header declares, returns the text.
file(READ ${TEXT} text)
file(WRITE ${OUT} "// Made by cmake/embed_text.cmake.
#include \"${HEADER}\"

// The standard promises string literals of only 64 KiB, and the compilers have no such limit.
#pragma GCC diagnostic ignored \"-Woverlength-strings\"

std::string_view asterias::${FUNCTION}() { return R\"text(${text})text\"; }
")
