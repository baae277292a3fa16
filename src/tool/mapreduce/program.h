// tool/mapreduce/program.h: runs a mapper, a combiner or a reducer between a source and a sink.
// 1. The program gets a process group of its own, which is killed when the call returns.
// 2. A program may end before it has read its input, as `head` does. Its exit code decides.
// 3. Lines reporter:counter:GROUP,NAME,AMOUNT on its standard error add to the job's counters.
// Threading: any thread, and a sink may run another program. SIGPIPE must be ignored.
#pragma once

#include <string>
#include <vector>

#include "tool/mapreduce/job.h"
#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

struct Program {
    const char* role;                      // "mapper"
    std::string command;                   // for /bin/sh, or empty to pass the lines on
    std::string input;                     // names its input in a report
    std::vector<std::string> environment;  // NAME=VALUE, besides that of this process
};

// Requires: `source` returns whole lines.
// The error of a program that failed has its input and the last lines of its standard error.
Result<> run_program(const Program& program, Source source, const Sink& sink, JobState& state);

}  // namespace asterias::mapreduce
