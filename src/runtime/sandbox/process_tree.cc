#include "runtime/sandbox/process_tree.h"

#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <poll.h>
#include <sstream>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "runtime/sandbox/walls.h"

namespace asterias::sandbox {
namespace {

// `process` is a pidfd, or the folder of a process.
void send_signal(const runtime::Fd& process, int number) {
    ::syscall(SYS_pidfd_send_signal, process.get(), number, nullptr, 0);
}

// Empty if the process is gone.
std::string text_at(const runtime::Fd& folder, const std::string& path) {
    const runtime::Fd file(::openat(folder.get(), path.c_str(), O_RDONLY | O_CLOEXEC));
    std::string text(4096, '\0');
    text.resize(std::max<ssize_t>(0, ::read(file.get(), text.data(), text.size())));
    return text;
}

std::optional<uint64_t> figure_in(const std::string& text, const std::string& name) {
    const size_t at = text.find("\n" + name + ":");
    if (at == text.npos) return std::nullopt;
    return std::strtoull(text.c_str() + at + name.size() + 2, nullptr, 10);
}

// A process whose first thread has ended shows its memory only in the other threads.
std::string folder_with_memory(const runtime::Fd& root, const std::string& process) {
    if (figure_in(text_at(root, process + "/status"), "RssAnon")) return process;
    std::error_code error;
    const std::string tasks = "/proc/self/fd/" + std::to_string(root.get()) + "/" + process;
    for (std::filesystem::directory_iterator at(tasks + "/task", error), end; at != end;
         at.increment(error)) {
        const std::string thread = process + "/task/" + at->path().filename().string();
        if (figure_in(text_at(root, thread + "/status"), "RssAnon")) return thread;
    }
    return process;
}

}  // namespace

ProcessTree::ProcessTree(pid_t first)
    : first_(first), handle_(static_cast<int>(::syscall(SYS_pidfd_open, first, 0))) {}

Result<> ProcessTree::limit_processes(uint64_t most) const {
    rlimit limit{};
    ::getrlimit(RLIMIT_NPROC, &limit);
    limit.rlim_cur = limit.rlim_max = std::min<rlim_t>(limit.rlim_max, most + 1);
    if (!handle_.valid() || ::prlimit(first_, RLIMIT_NPROC, &limit, nullptr) != 0)
        return runtime::errno_fail(errno, "limit the number of processes");
    return {};
}

std::vector<std::string> ProcessTree::members() {
    if (!root_.valid()) {
        const std::string path = "/proc/" + std::to_string(first_) + "/root";
        runtime::Fd root(::open(path.c_str(), O_PATH | O_CLOEXEC));
        struct stat inside{}, outside{};
        if (::fstatat(root.get(), "proc/1", &inside, 0) != 0 || ::stat("/proc", &outside) != 0 ||
            inside.st_dev == outside.st_dev)
            return {};
        root_ = std::move(root);
    }
    std::vector<std::string> all;
    std::error_code error;
    const std::string folder = "/proc/self/fd/" + std::to_string(root_.get()) + "/proc";
    for (std::filesystem::directory_iterator at(folder, error), end; at != end; at.increment(error))
        if (const std::string name = at->path().filename(); std::isdigit(name[0]) && name != "1")
            all.push_back("proc/" + name);
    return all;
}

// The resident sizes are cheap, but count a page in each process that shares it. So only the
// proportional sizes can show that the limit is passed.
bool ProcessTree::uses_more_than(uint64_t bytes) {
    const std::vector<std::string> all = members();
    uint64_t file_bytes = 0;
    for (const char* folder : kMemoryFolders) {
        const runtime::Fd opened(::openat(root_.get(), folder + 1, O_PATH | O_CLOEXEC));
        if (struct statvfs use{}; ::fstatvfs(opened.get(), &use) == 0)
            file_bytes +=
                (use.f_blocks - use.f_bfree) * use.f_frsize + (use.f_files - use.f_ffree) * 1024;
    }
    const auto total = [&](const std::string& file, const std::string& kind) {
        uint64_t own_kib = 0, shared_kib = 0;
        for (const std::string& process : all) {
            std::string text = text_at(root_, process + file);
            if (!figure_in(text, kind + "Anon"))
                text = text_at(root_, folder_with_memory(root_, process) + file);
            own_kib += figure_in(text, kind + "Anon").value_or(0) +
                       figure_in(text, kind == "Rss" ? "VmSwap" : "SwapPss").value_or(0);
            shared_kib += figure_in(text, kind + "Shmem").value_or(0);
        }
        return 1024 * own_kib + std::max(1024 * shared_kib, file_bytes);
    };
    return total("/status", "Rss") > bytes && total("/smaps_rollup", "Pss_") > bytes;
}

bool ProcessTree::ask_to_end() {
    const std::vector<std::string> all = members();
    for (const std::string& process : all) {
        const runtime::Fd folder(::openat(root_.get(), process.c_str(), O_RDONLY | O_CLOEXEC));
        const std::string status = text_at(folder, "status");
        if (process == "proc/2" || figure_in(status, "NSpgid").value_or(2) <= 1)
            send_signal(folder, SIGTERM);
    }
    return !all.empty();
}

void ProcessTree::set_frozen(bool is_frozen) {
    for (const std::string& process : members())
        send_signal(runtime::Fd(::openat(root_.get(), process.c_str(), O_RDONLY | O_CLOEXEC)),
                    is_frozen ? SIGSTOP : SIGCONT);
}

void ProcessTree::kill() const { send_signal(handle_, SIGKILL); }

// Bubblewrap asks for the signal of its parent's death only after the program has begun, and
// receives none if the parent is gone by then.
Result<> ProcessTree::start_warden(const runtime::Fd& closed) const {
    const runtime::Fd worker(static_cast<int>(::syscall(SYS_pidfd_open, ::getpid(), 0)));
    const pid_t child = worker.valid() ? ::fork() : -1;
    if (child < 0) return runtime::errno_fail(errno, "start the warden");
    if (child > 0) return {};
    ::prctl(PR_SET_NAME, "asterias-warden");
    ::close(closed.get());
    pollfd ends[] = {{handle_.get(), POLLIN}, {worker.get(), POLLIN}};
    while (::poll(ends, 2, -1) < 0) {
    }
    kill();
    while (::poll(ends, 1, -1) < 0) {
    }
    ::_exit(0);
}

// The kernel lists the sockets that listen before all others.
bool is_listening(uint16_t port) {
    for (const char* path : {"/proc/net/tcp", "/proc/net/tcp6"}) {
        std::ifstream table(path);
        std::string line, number, local, remote, state;
        for (std::getline(table, line); std::getline(table, line);) {
            std::istringstream(line) >> number >> local >> remote >> state;
            if (state != "0A") break;
            if (std::strtoul(local.c_str() + local.find(':') + 1, nullptr, 16) == port) return true;
        }
    }
    return false;
}

}  // namespace asterias::sandbox
