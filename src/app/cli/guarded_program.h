// app/cli/guarded_program.h: a program that must not run beyond a deadline, with all its children.
// 1. The program has a process group of its own, which receives every signal.
// 2. A second process, the guardian, kills that group at the deadline, or when this process ends.
//    So it does not matter whether this process is stopped or killed.
// 3. The group gets the terminal only when it uses it, so a pipeline or a script keeps it.
// Threading: one thread; other threads of this process start no processes.
#pragma once

#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

#include "base/time.h"

namespace asterias::app {

// All that a child process needs to become a program, prepared before fork().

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

// Unlike the steady clock, it goes on while the machine sleeps.
Duration uptime();

inline constexpr int kBySignal = 128;  // an exit code is this plus the signal

class GuardedProgram {
public:
    // `variables` are added to the environment, as NAME=VALUE. A deadline is an uptime().
    GuardedProgram(const std::vector<std::string>& command, std::vector<std::string> variables,
                   Duration deadline);
    GuardedProgram(const GuardedProgram&) = delete;
    // Kills what is left of the group.
    ~GuardedProgram();

    void set_deadline(Duration deadline);
    void signal(int number) const;
    // Collects the processes that have ended. If the terminal has stopped the program, it stops
    // this process too, until a shell continues it.
    void look();
    // As a shell reports it, once the first process has ended.
    std::optional<int> exit_code() const { return exit_code_; }
    bool has_processes() const;

private:
    void start_guardian(int to_program);
    void on_stop(int number);

    pid_t group_ = 0, guardian_ = 0;
    int to_guardian_ = -1;  // a pipe for deadlines
    int terminal_ = -1;
    Duration deadline_;
    std::optional<int> exit_code_;
};

}  // namespace asterias::app
