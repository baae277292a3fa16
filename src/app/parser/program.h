// app/parser/program.h: the whole command line.
#pragma once

namespace asterias::app {

// Parses the arguments, runs the command that they name, and returns its exit code.
int run_program(int argc, char** argv);

}  // namespace asterias::app
