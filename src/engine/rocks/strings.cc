// RocksDB calls the members of std::string for each row, and expects them in the standard library.
// But the linker prefers the program's own copies. Optimised units inline these members, so the
// only copies would be those of cold units, which are not optimised (cmake/programs.cmake).
#include <string>

template class std::basic_string<char>;
