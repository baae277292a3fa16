// runtime/sandbox/process_tree.h: the processes of one sandbox, seen through its own /proc, which
// none of them can leave. Reference: proc(5), pid_namespaces(7). Threading: one thread.
#pragma once

#include "runtime/epoll/system.h"

namespace asterias::sandbox {

class ProcessTree {
public:
    // `first` is process 1 of the sandbox, by its number outside.
    explicit ProcessTree(pid_t first);

    // The kernel counts this limit for each user namespace. Requires: the program has not begun.
    Result<> limit_processes(uint64_t most) const;
    // Their private and shared memory, and their files in memory. A page counts once.
    bool uses_more_than(uint64_t bytes);
    // Signals the program and its process group. Returns false if it has not begun yet.
    bool ask_to_end();
    // SIGSTOP or SIGCONT for all of them. One that is born meanwhile may be missed.
    void set_frozen(bool is_frozen);
    // The kernel then kills all others.
    void kill() const;
    // Starts a child, the warden, which kills the sandbox if this process dies, and ends with the
    // sandbox. Until then it keeps all descriptors open, except `closed`.
    Result<> start_warden(const runtime::Fd& closed) const;

private:
    // Without process 1. Empty until the sandbox has its own file systems.
    std::vector<std::string> members();

    const pid_t first_;
    const runtime::Fd handle_;
    runtime::Fd root_;
};

// Whether a TCP socket of this machine listens on the port.
bool is_listening(uint16_t port);

}  // namespace asterias::sandbox
