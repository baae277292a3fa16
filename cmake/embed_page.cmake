# cmake -DOUT=FILE -DFILES=A;B -P embed_page.cmake: a .cc that defines dashboard::files().
file(WRITE ${OUT} "// Made by cmake/embed_page.cmake.
#include \"edge/dashboard/files.h\"

std::vector<asterias::dashboard::File> asterias::dashboard::files() { return {\n")
foreach(path IN LISTS FILES)
  get_filename_component(name ${path} NAME)
  file(READ ${path} text)
  file(APPEND ${OUT} "{\"${name}\", R\"text(${text})text\"},\n")
endforeach()
file(APPEND ${OUT} "}; }\n")
