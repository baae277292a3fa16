// app/names/program_run.h: runs a program once, with an input, and collects its output.
// 1. The program has a process group of its own, so Ctrl-C in the terminal does not reach it.
// 2. When the call returns, no process of that group is left.
// Threading: any thread.
#pragma once

#include <atomic>
#include <string>
#include <string_view>

#include "app/cli/launch.h"
#include "app/names/limits.def"
#include "base/time.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

struct ProgramRun {
    enum class End : unsigned char { Exited, NotStarted, TooLate, TooMuch };
    End end = End::NotStarted;
    int exit_code = 0;  // as a shell reports it
    std::string output{};
};

// `deadline` is a value of uptime(). Setting `aborts` ends the run as if it had timed out.
ProgramRun run_once(const Launch& launch, std::string_view input, Duration deadline,
                    const std::atomic<bool>& aborts);

}  // namespace asterias::app
