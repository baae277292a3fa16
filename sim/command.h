// sim/command.h: the simulator's command line, shared by `asterias sim` and `asterias-sim`.
#pragma once

#include <string>
#include <vector>

namespace asterias::sim {

// `words` are the arguments. `program` stands in the help, and in lines that replay a seed.
// Returns the exit code: 0 passed, 1 failed, 2 wrong use.
// Requires: no second thread runs, because the simulator forks.
int run_command(const std::string& program, const std::vector<std::string>& words);

}  // namespace asterias::sim
