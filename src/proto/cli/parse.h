// proto/cli/parse.h: reads a command line into the variables of a description.
// Threading: one thread.
#pragma once

#include <string>

#include "proto/cli/command.h"

namespace asterias::cli {

struct Parsed {
    enum class Outcome : uint8_t { Run, Help, Version, Mistake };
    Outcome outcome = Outcome::Run;
    const Command* command = nullptr;  // the last one that was named before any unexpected word
    std::string text;                  // the help, or what is wrong
    std::string unexpected;            // the first word that the command does not take
};
// `words` are the arguments without the name of the program. The option --version of `program`, if
// it has one, ends the parsing as --help does.
Parsed parse(Command& program, const Words& words);

}  // namespace asterias::cli
