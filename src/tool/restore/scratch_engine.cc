#include "tool/restore/scratch_engine.h"

#include <array>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "port/engine.h"

namespace asterias::app {

Result<std::unique_ptr<ScratchEngine>> ScratchEngine::make(const RestoreOptions& options) {
    std::unique_ptr<ScratchEngine> self(new ScratchEngine);
    self->directory_ = TRY(ScratchDirectory::make());
    self->engine_ = TRY(options.open_engine(self->directory_->path() + "/engine"));
    return self;
}

ScratchEngine::~ScratchEngine() = default;

Result<std::unique_ptr<ScratchDirectory>> ScratchDirectory::make() {
    std::vector<std::string> parents{"/var/tmp", "/tmp"};  // /tmp is often in memory
    if (const char* set = ::getenv("TMPDIR"); set && *set) parents = {set};
    std::string tried;
    for (const std::string& parent : parents) {
        std::string directory = parent + "/asterias-restore-XXXXXX";
        if (!::mkdtemp(directory.data())) {
            tried += (tried.empty() ? "" : ", or in ") + parent + ": " + std::strerror(errno);
            continue;
        }
        std::unique_ptr<ScratchDirectory> self(new ScratchDirectory);
        self->directory_ = std::move(directory);
        self->start_janitor();
        return self;
    }
    return fail(Errc::InvalidArgument, "no temporary directory can be made in " + tried +
                                           ". Name one that has room for the data with --temp-dir");
}

// The directory may be large, and has secrets in plain text. The janitor has its own session, so
// that Ctrl-C does not reach it. Without a shell, only the destructor deletes the directory.
void ScratchDirectory::start_janitor() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return;
    const runtime::Fd input(ends[0]);
    lifeline_ = runtime::Fd(ends[1]);
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    ::posix_spawn_file_actions_adddup2(&actions, ends[0], STDIN_FILENO);
    for (const int output : {STDOUT_FILENO, STDERR_FILENO})
        ::posix_spawn_file_actions_addopen(&actions, output, "/dev/null", O_WRONLY, 0);
    posix_spawnattr_t attributes;
    ::posix_spawnattr_init(&attributes);
    ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
    std::string shell = "/bin/sh", option = "-c", script = R"(read -r line; exec rm -rf -- "$0")";
    std::string path = "PATH=/usr/bin:/bin";
    const std::array<char*, 5> words{shell.data(), option.data(), script.data(), directory_.data()};
    const std::array<char*, 2> environment{path.data()};
    if (::posix_spawn(&janitor_, words[0], &actions, &attributes, words.data(), environment.data()))
        janitor_ = 0;
    ::posix_spawnattr_destroy(&attributes);
    ::posix_spawn_file_actions_destroy(&actions);
}

ScratchDirectory::~ScratchDirectory() {
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
    lifeline_ = {};
    if (janitor_ > 0) ::waitpid(janitor_, nullptr, 0);
}

}  // namespace asterias::app
