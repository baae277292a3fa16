// app/cli/launch.h: all that a child process needs to become a program, prepared before fork().
#pragma once

#include <string>
#include <sys/types.h>
#include <vector>

namespace asterias::app {

inline constexpr int kNotExecutable = 126, kNotFound = 127;  // exit codes, as those of a shell

class Launch {
public:
    // `command` outlives this. `variables` are added to the environment, as NAME=VALUE.
    Launch(const std::vector<std::string>& command, std::vector<std::string> variables);
    Launch(const Launch&) = delete;

    // Runs in the child, and calls only what is safe behind fork(). The program is killed when the
    // thread that has forked ends.
    [[noreturn]] void become(pid_t parent) const;

    const std::string failure;  // begins the line that says why the program does not start

private:
    const std::vector<std::string> variables_;
    const std::vector<char*> words_, environment_;
};

}  // namespace asterias::app
