#include "runtime/sandbox/cgroup.h"

#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/ascii.h"

namespace asterias::sandbox {
namespace {

constexpr uint64_t kPeriodMicros = 100'000;
constexpr std::string_view kJobPrefix = "job-";

bool file_lists(const std::string& path, const std::string& word) {
    std::ifstream file(path);
    const std::istream_iterator<std::string> end;
    return std::find(std::istream_iterator<std::string>(file), end, word) != end;
}

Result<runtime::Fd> open_control(const std::string& path) {
    runtime::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!file.valid()) return runtime::errno_fail(errno, "the node cannot open " + path);
    return file;
}

Result<> write_control(const std::string& path, const std::string& text) {
    const runtime::Fd file = TRY(open_control(path));
    if (::write(file.get(), text.data(), text.size()) == std::ssize(text)) return {};
    return runtime::errno_fail(errno, "the node cannot write " + path);
}

Result<> make_child_cgroup(const std::string& path) {
    if (::mkdir(path.c_str(), S_IRWXU | S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH) == 0 ||
        errno == EEXIST)
        return {};
    return runtime::errno_fail(errno, "the node cannot make " + path);
}

// Write access proves nothing, because root may write to every cgroup.
Result<std::string> delegated_cgroup() {
    std::ifstream own("/proc/self/cgroup");
    for (std::string line; std::getline(own, line);) {
        if (!line.starts_with("0::/")) continue;
        std::string folder = "/sys/fs/cgroup" + line.substr(3);
        char mark = 0;
        if (::getxattr(folder.c_str(), "user.delegate", &mark, 1) == 1 && mark == '1')
            return folder;
    }
    return fail(Errc::Unsupported, "none is delegated to the node");
}

}  // namespace

Result<std::string> claim_cgroup(std::string folder) {
    if (folder.empty()) folder = TRY(delegated_cgroup());
    if (!file_lists(folder + "/cgroup.controllers", "cpu"))
        return fail(Errc::Unsupported, folder + " is none with the controller cpu");
    if (const std::string self = std::to_string(::getpid());
        file_lists(folder + "/cgroup.procs", self)) {
        TRY(make_child_cgroup(folder + "/node"));
        TRY(write_control(folder + "/node/cgroup.procs", self));
    }
    TRY(write_control(folder + "/cgroup.subtree_control", "+cpu"));
    remove_ended_cgroups(folder);
    return folder;
}

// Between cgroups only their weights count, so jobs-nice becomes the weight.
Result<runtime::Fd> make_cgroup(const Plan& plan) {
    const std::string folder =
        plan.cgroup + "/" + std::string(kJobPrefix) + std::to_string(::getpid());
    TRY(make_child_cgroup(folder));
    TRY(write_control(folder + "/cpu.max", std::to_string(plan.millicpus * kPeriodMicros / 1000) +
                                               " " + std::to_string(kPeriodMicros)));
    TRY(write_control(folder + "/cpu.weight.nice", std::to_string(plan.policy.nice)));
    return open_control(folder + "/cgroup.procs");
}

void remove_ended_cgroups(const std::string& folder) {
    std::error_code error;
    for (std::filesystem::directory_iterator at(folder, error), end; at != end;
         at.increment(error)) {
        const std::string name = at->path().filename();
        if (!name.starts_with(kJobPrefix)) continue;
        const auto worker = to_number(std::string_view(name).substr(kJobPrefix.size()));
        if (worker && ::kill(static_cast<pid_t>(*worker), 0) != 0 && errno == ESRCH)
            ::rmdir(at->path().c_str());
    }
}

}  // namespace asterias::sandbox
