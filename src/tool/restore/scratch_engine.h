// tool/restore/scratch_engine.h: an engine in a temporary directory that only its user can read.
// The directory is deleted even if the process is killed. Threading: one thread.
#pragma once

#include <sys/types.h>

#include "runtime/epoll/system.h"
#include "tool/restore/options.h"

namespace asterias::app {

class ScratchDirectory {
public:
    // It lies in $TMPDIR if that is set, and otherwise in the first of /var/tmp and /tmp that can
    // be written. Errors: InvalidArgument.
    static Result<std::unique_ptr<ScratchDirectory>> make();
    ScratchDirectory(const ScratchDirectory&) = delete;
    ~ScratchDirectory();

    const std::string& path() const { return directory_; }

private:
    ScratchDirectory() = default;
    void start_janitor();

    std::string directory_;
    pid_t janitor_ = 0;  // a process that deletes the directory when `lifeline_` closes
    runtime::Fd lifeline_;
};

class ScratchEngine {
public:
    // Errors: those of the directory and of the engine.
    static Result<std::unique_ptr<ScratchEngine>> make(const RestoreOptions& options);
    ~ScratchEngine();

    // Its snapshots must end before this object.
    port::Engine& engine() { return *engine_; }

private:
    ScratchEngine() = default;

    std::unique_ptr<ScratchDirectory> directory_;
    std::unique_ptr<port::Engine> engine_;
};

}  // namespace asterias::app
