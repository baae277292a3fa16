// proto/cli/parse.h: parses a command line into the variables that a Command's options name.
// Threading: one thread.
#pragma once

#include <string>

#include "proto/cli/command.h"

namespace asterias::cli {

struct Parsed {
    enum class Outcome : uint8_t { Run, Help, Version, Mistake };
    Outcome outcome = Outcome::Run;
    const Command* command = nullptr;  // the last subcommand named before any unexpected word
    std::string text;                  // the help text or the error message
    std::string unexpected;            // the first word that the command does not take
};
// `words` are the arguments without the program name. If `program` has the option --version, that
// option stops the parsing, as --help does.
Parsed parse(Command& program, const Words& words);

}  // namespace asterias::cli
