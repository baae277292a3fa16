#include "app/names/program_run.h"

#include <algorithm>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/cli/guarded_program.h"

namespace asterias::app {
namespace {

constexpr int kProgramLookMsMax = 50;

struct ProgramPipe {
    ProgramPipe() {
        if (int ends[2]; ::pipe2(ends, O_CLOEXEC) == 0) {
            from = runtime::Fd(ends[0]);
            into = runtime::Fd(ends[1]);
        }
    }
    runtime::Fd from, into;
};

// Leaves the child a zombie, so that its process group ID cannot be reused yet.
bool has_exited(pid_t child) {
    siginfo_t info{};
    return ::waitid(P_PID, static_cast<id_t>(child), &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
           info.si_pid != 0;
}

void feed_program(runtime::Fd& into, std::string_view& input) {
    const ssize_t n = ::write(into.get(), input.data(), input.size());
    if (n > 0) input.remove_prefix(static_cast<size_t>(n));
    if (input.empty() || (n < 0 && errno != EAGAIN)) into.reset();
}

void collect_output(runtime::Fd& from, std::string& output) {
    char part[65536];
    while (from.valid() && output.size() <= kProgramBodyBytesMax) {
        const ssize_t n = ::read(from.get(), part, sizeof part);
        if (n < 0 && errno == EAGAIN) return;
        if (n <= 0) from.reset();
        if (n > 0) output.append(part, static_cast<size_t>(n));
    }
}

}  // namespace

ProgramRun run_once(const Launch& launch, std::string_view input, Duration deadline,
                    const std::atomic<bool>& aborts) {
    ProgramPipe in, out;
    const pid_t parent = ::getpid();
    const pid_t child = in.from.valid() && out.from.valid() ? ::fork() : -1;
    if (child < 0) return {};
    ::setpgid(child, 0);
    if (child == 0) {
        sigset_t none;
        ::sigemptyset(&none);
        ::sigprocmask(SIG_SETMASK, &none, nullptr);
        // Lets the child write errors to the terminal although it is a background process.
        ::signal(SIGTTOU, SIG_IGN);
        ::dup2(in.from.get(), STDIN_FILENO);
        ::dup2(out.into.get(), STDOUT_FILENO);
        launch.become(parent);
    }
    in.from.reset();
    out.into.reset();
    ::fcntl(in.into.get(), F_SETFL, O_NONBLOCK);
    ::fcntl(out.from.get(), F_SETFL, O_NONBLOCK);
    using enum ProgramRun::End;
    ProgramRun run;
    // A child usually exits right after closing its output, so polling starts at short intervals.
    for (int look_ms = 1; run.end == NotStarted;) {
        pollfd ends[] = {{in.into.get(), POLLOUT, 0}, {out.from.get(), POLLIN, 0}};
        look_ms = ::poll(ends, 2, look_ms) > 0 ? 1 : std::min(2 * look_ms, kProgramLookMsMax);
        if (in.into.valid()) feed_program(in.into, input);
        if (has_exited(child))
            run.end = Exited;
        else if (aborts || uptime() >= deadline)
            run.end = TooLate;
        collect_output(out.from, run.output);
        if (run.output.size() > kProgramBodyBytesMax) run.end = TooMuch;
    }
    ::kill(-child, SIGKILL);
    ::kill(child, SIGKILL);  // the child may have left its process group
    int status = 0;
    ::waitpid(child, &status, 0);
    run.exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : kBySignal + WTERMSIG(status);
    return run;
}

}  // namespace asterias::app
