// client/console/terminal.h: keeps stored text from being run by a terminal, whichever command
// prints it.
// 1. Standard error is always escaped, because it is a log that people read later.
// 2. Standard output is escaped if it is a terminal. A pipe or a file receives the exact bytes.
// 3. Newlines and tabs stay. Only write_controls() sends other control codes.
#pragma once

#include <cstdio>
#include <string_view>

namespace asterias::app {

// Replaces stdout and stderr, also under std::cout and std::cerr.
// Requires: no other thread runs, and nothing was printed.
void escape_standard_streams();

// Flushes `stream`, which is stdout or stderr, and writes `text` as it is.
// Requires: what `text` has from outside the program went through without_controls().
void write_controls(std::FILE* stream, std::string_view text);

}  // namespace asterias::app
