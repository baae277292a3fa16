#include "tool/store/rclone.h"

#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <fnmatch.h>
#include <fstream>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include "client/console/text.h"

namespace asterias::app {
namespace {

constexpr int kNoDirectory = 3, kNoProgram = 127;  // exit codes
constexpr Duration kRcloneBetweenLooks = milliseconds(2);
constexpr size_t kMessageBytes = 500;

// The first error, which has the cause, and the last message, which may only count the errors.
// A message begins with the time, and may have several lines.
std::string messages_in(const std::string& path) {
    constexpr const char* kBeginning = "2[0-9]?[0-9]/[01]?/[0-3]? [0-2]?:[0-5]?:[0-6]? *";
    constexpr size_t kTimeBytes = sizeof "2026/03/01 02:30:00";
    std::ifstream file(path);
    std::string first, last;
    for (std::string line; std::getline(file, line);) {
        if (::fnmatch(kBeginning, line.c_str(), 0) == 0) {
            if (first.empty() && last.starts_with("ERROR")) first = last;
            last = line.substr(kTimeBytes);
        } else if (const size_t text = line.find_first_not_of(" \t\r"); text != line.npos) {
            last += (last.empty() ? "" : " ") + line.substr(text);
        }
        last.resize(std::min(last.size(), kMessageBytes));
    }
    return shown(without_queries(first.empty() ? last : first + "; " + last));
}

pid_t start(const RcloneCall& call) {
    std::vector<std::string> words = {"rclone"};
    words.insert(words.end(), call.words.begin(), call.words.end());
    words.insert(words.end(),
                 {kNoHeadAfterUpload, "--ask-password=false", "--progress=false", "--"});
    words.insert(words.end(), call.paths.begin(), call.paths.end());
    std::vector<char*> argv(words.size() + 1);
    for (size_t i = 0; i < words.size(); ++i)
        argv[i] = words[i].data();
    const pid_t child = ::fork();
    if (child != 0) return child;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::dup2(::creat(call.output.c_str(), 0600), STDOUT_FILENO) < 0 ||
        ::dup2(::creat(call.errors.c_str(), 0600), STDERR_FILENO) < 0)
        ::_exit(1);
    ::execvp(argv[0], argv.data());
    ::_exit(kNoProgram);
}

// Returns the exit code, or -1 after a signal.
Result<int> finish(pid_t child, const RcloneCall& call) {
    const auto deadline = std::chrono::steady_clock::now() + call.timeout;
    for (int status = 0;; std::this_thread::sleep_for(kRcloneBetweenLooks)) {
        const pid_t ended = child < 0 ? child : ::waitpid(child, &status, WNOHANG);
        if (ended < 0)
            return fail(Errc::Io, std::string("rclone cannot be started: ") + std::strerror(errno));
        if (ended == child) return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
        if (std::chrono::steady_clock::now() > deadline) break;
    }
    ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);
    const std::string said = messages_in(call.errors);
    return fail(Errc::Io, "rclone " + call.words[0] + " did not end within " +
                              std::to_string(call.timeout / seconds(1)) +
                              " s. If the store is only slow, raise --store-timeout" +
                              (said.empty() ? "" : ". It printed: " + said));
}

}  // namespace

std::string without_queries(std::string said) {
    for (size_t at = 0; (at = said.find("://", at)) != std::string::npos;) {
        at = said.find_first_of("?\" ", at);
        if (at < said.size() && said[at] == '?') said.erase(at, said.find_first_of("\" ", at) - at);
    }
    return said;
}

std::string with_advice(std::string said) {
    if (said.contains("AccessDenied"))
        said +=
            ". The key needs the rights to list, read, write and delete. Unless it may create "
            "buckets, set no_check_bucket = true for the remote";
    if (said.contains("custom CA bundle"))
        said += ". This rclone cannot use AWS_CA_BUNDLE. Unset it, and set RCLONE_CA_CERT instead";
    return said;
}

Result<> run_rclone(const RcloneCall& call) {
    const int code = TRY(finish(start(call), call));
    if (code == 0) return {};
    if (code == kNoProgram)
        return fail(Errc::Io, "rclone was not found. Install it: apt-get install rclone");
    return fail(code == kNoDirectory ? Errc::NotFound : Errc::Io,
                "rclone " + call.words[0] + " failed: " + with_advice(messages_in(call.errors)));
}

}  // namespace asterias::app
