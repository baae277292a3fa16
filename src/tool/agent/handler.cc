#include "tool/agent/handler.h"

#include <csignal>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/epoll/system.h"
#include "tool/agent/limits.def"

namespace asterias::agent {
namespace {

// Starts the command in its own process group, with its output going to the agent's log.
Result<pid_t> spawn_shell(std::string command, Words variables, int input) {
    std::vector<char*> environment;
    for (char** each = environ; *each; ++each)
        if (!std::string_view(*each).starts_with("ASTERIAS_PASSWORD="))
            environment.push_back(*each);
    for (std::string& each : variables)
        environment.push_back(each.data());
    environment.push_back(nullptr);
    char shell[] = "/bin/sh", option[] = "-c";
    char* const words[] = {shell, option, command.data(), nullptr};

    posix_spawn_file_actions_t files;
    ::posix_spawn_file_actions_init(&files);
    ::posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    ::posix_spawn_file_actions_adddup2(&files, STDERR_FILENO, STDOUT_FILENO);
    ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    posix_spawnattr_t how;
    ::posix_spawnattr_init(&how);
    sigset_t signals;
    ::sigemptyset(&signals);
    ::posix_spawnattr_setsigmask(&how, &signals);
    ::sigfillset(&signals);
    ::posix_spawnattr_setsigdefault(&how, &signals);
    ::posix_spawnattr_setflags(
        &how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
    pid_t child = 0;
    const int error = ::posix_spawn(&child, shell, &files, &how, words, environment.data());
    ::posix_spawnattr_destroy(&how);
    ::posix_spawn_file_actions_destroy(&files);
    if (error != 0) return runtime::errno_fail(error, "start /bin/sh");
    return child;
}

}  // namespace

Handler::Handler(std::string command, Log log) : command_(std::move(command)), log_(log) {
    if (!command_.empty()) thread_.emplace("ast-handler", 1);
}

void Handler::run(Words variables, std::string input) {
    if (!thread_) return;
    if (waiting_ >= kHandlersWaitingMax)
        return log_.warn("the handler is too slow, and misses " + variables.front() +
                         " (agent-handler-queue-max)");
    ++waiting_;
    thread_->push([this, variables = std::move(variables), input = std::move(input)] {
        if (const auto done = execute(variables, input); !done)
            log_.warn("the handler of " + variables.front() +
                      " has failed: " + done.error().context);
        --waiting_;
    });
}

Result<void> Handler::execute(Words variables, const std::string& input) {
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return runtime::errno_fail(errno, "make a pipe");
    const runtime::Fd reading(ends[0]);
    if (::write(runtime::Fd(ends[1]).get(), input.data(), input.size()) < 0)
        return runtime::errno_fail(errno, "write to a pipe");
    const pid_t child = TRY(spawn_shell(command_, std::move(variables), reading.get()));
    const Instant deadline = runtime::monotonic_now() + seconds(kHandlerSecondsMax);
    int status = 0;
    for (int pause_ms = 1; ::waitpid(child, &status, WNOHANG) == 0; pause_ms += pause_ms < 50) {
        if (is_ending_ || runtime::monotonic_now() > deadline) ::kill(-child, SIGKILL);
        std::this_thread::sleep_for(milliseconds(pause_ms));
    }
    if (status == 0) return {};
    if (runtime::monotonic_now() > deadline)
        return fail(Errc::Timeout, "it was killed after 10 minutes (agent-handler-seconds-max)");
    return fail(Errc::Io, WIFEXITED(status) ? "exit code " + std::to_string(WEXITSTATUS(status))
                                            : "signal " + std::to_string(WTERMSIG(status)));
}

}  // namespace asterias::agent
