#include "tool/mapreduce/program.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <deque>
#include <fcntl.h>
#include <poll.h>
#include <set>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/ascii.h"
#include "client/console/text.h"

namespace asterias::mapreduce {
namespace {

constexpr size_t kPipeBytes = 256 << 10;
constexpr size_t kReportedLines = 20, kRemarkBytesMost = 4096;
constexpr int kStopCheckMs = 100;
constexpr std::string_view kCounterMark = "reporter:counter:", kStatusMark = "reporter:status:";

// The result points into `program` and this process's environment. A variable's last value wins.
std::vector<char*> environment_of(const Program& program) {
    std::vector<char*> all;
    std::set<std::string_view> names;
    const auto add = [&](const char* variable) {
        if (names.emplace(variable, std::strcspn(variable, "=")).second)
            all.push_back(const_cast<char*>(variable));
    };
    for (auto own = program.environment.rbegin(); own != program.environment.rend(); ++own)
        add(own->c_str());
    for (char** inherited = environ; *inherited; ++inherited)
        add(*inherited);
    all.push_back(nullptr);
    return all;
}

class Child {
public:
    Child(const Program& program, JobState& state) : program_(program), state_(state) {}
    Child(const Child&) = delete;
    ~Child();

    Result<> start();
    Result<> pump(Source& source, const Sink& sink);

private:
    enum Stream : uint8_t { kIn, kOut, kErr };

    void close(Stream stream) { ::close(std::exchange(ends_[stream].fd, -1)); }
    bool is_open(Stream stream) const { return ends_[stream].fd >= 0; }
    Result<> feed(Source& source);
    std::optional<std::string_view> receive(Stream stream);
    Result<> take_remarks(std::string_view piece);
    Result<> take_remark(const std::string& line);
    bool has_exited();
    Result<> verdict() const;
    std::string name() const { return std::string("the ") + program_.role; }

    const Program& program_;
    JobState& state_;
    pid_t pid_ = 0;
    siginfo_t exit_ = {};
    std::array<pollfd, 3> ends_{{{-1, POLLOUT, 0}, {-1, POLLIN, 0}, {-1, POLLIN, 0}}};
    std::string_view unsent_;
    std::string received_ = std::string(kPipeBytes, '\0');
    std::string remark_;
    std::deque<std::string> remarks_;
};

// The child is reaped only here, so its PID cannot have been reused when its group is killed.
Child::~Child() {
    for (const Stream stream : {kIn, kOut, kErr})
        if (is_open(stream)) close(stream);
    if (pid_ == 0) return;
    ::kill(-pid_, SIGKILL);
    while (::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
    }
}

Result<> Child::start() {
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    std::vector<int> far_ends;
    int error = 0;
    for (const Stream stream : {kIn, kOut, kErr}) {
        int pipe[2];
        if (::pipe2(pipe, O_CLOEXEC) != 0) {
            error = errno;
            break;
        }
        ends_[stream].fd = pipe[stream == kIn];
        far_ends.push_back(pipe[stream != kIn]);
        ::fcntl(ends_[stream].fd, F_SETFL, O_NONBLOCK);
        if (stream != kErr) ::fcntl(pipe[0], F_SETPIPE_SZ, static_cast<int>(kPipeBytes));
        posix_spawn_file_actions_adddup2(&actions, far_ends.back(), stream);
    }
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t restored;
    sigemptyset(&restored);
    sigaddset(&restored, SIGPIPE);
    posix_spawnattr_setsigdefault(&attributes, &restored);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF);
    const char* const words[] = {"sh", "-c", program_.command.c_str(), nullptr};
    if (error == 0)
        error = ::posix_spawn(&pid_, "/bin/sh", &actions, &attributes, const_cast<char**>(words),
                              environment_of(program_).data());
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    std::ranges::for_each(far_ends, ::close);
    if (error == 0) return {};
    pid_ = 0;
    return fail(Errc::Io, name() + " cannot be started: " + std::strerror(error));
}

Result<> Child::feed(Source& source) {
    if (unsent_.empty()) unsent_ = TRY(source());
    const ssize_t sent =
        unsent_.empty() ? 0 : ::write(ends_[kIn].fd, unsent_.data(), unsent_.size());
    if (sent > 0)
        unsent_.remove_prefix(static_cast<size_t>(sent));
    else if (sent == 0 || (errno != EAGAIN && errno != EINTR))
        close(kIn);
    return {};
}

// Returns nullopt if no data is ready, and an empty view at the end of the stream.
std::optional<std::string_view> Child::receive(Stream stream) {
    if (!is_open(stream) || ends_[stream].revents == 0) return std::nullopt;
    const ssize_t count = ::read(ends_[stream].fd, received_.data(), received_.size());
    if (count < 0) return std::nullopt;
    if (count == 0) close(stream);
    return std::string_view(received_.data(), static_cast<size_t>(count));
}

Result<> Child::take_remarks(std::string_view piece) {
    if (piece.empty() && !remark_.empty()) piece = "\n";
    for (const char letter : piece) {
        if (letter == '\n')
            TRY(take_remark(std::exchange(remark_, {})));
        else if (remark_.size() < kRemarkBytesMost && letter != '\r')
            remark_.push_back(letter);
    }
    return {};
}

Result<> Child::take_remark(const std::string& line) {
    if (line.starts_with(kStatusMark)) return {};
    if (const size_t comma = line.rfind(',');
        line.starts_with(kCounterMark) && comma != std::string::npos) {
        const size_t digits = std::min(line.find_first_not_of(' ', comma + 1), line.size());
        if (const auto amount = to_number<int64_t>(line.substr(digits)))
            return state_.count(line.substr(0, comma).substr(kCounterMark.size()), *amount);
    }
    state_.relay(line);
    if (remarks_.size() == kReportedLines) remarks_.pop_front();
    remarks_.push_back(line);
    return {};
}

bool Child::has_exited() {
    return ::waitid(P_PID, static_cast<id_t>(pid_), &exit_, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           exit_.si_pid != 0;
}

Result<> Child::verdict() const {
    const bool has_code = exit_.si_code == CLD_EXITED;
    if (has_code && exit_.si_status == 0) return {};
    std::string report = name() +
                         (has_code ? " ended with the exit code " : " died of the signal ") +
                         std::to_string(exit_.si_status) + " on " + program_.input +
                         "\nIts command: " + app::shown(program_.command);
    report += remarks_.empty() ? "\nIt wrote nothing to standard error."
                               : "\nThe last lines of its standard error:";
    for (const std::string& line : remarks_)
        report += "\n  " + line;
    if (has_code && exit_.si_status == 1 && remarks_.empty() && program_.command.contains("grep"))
        report += " If grep may find nothing, write: grep ... || test $? = 1";
    return fail(Errc::Io, std::move(report));
}

// Waits only for standard output to close, since a background process may keep stderr open.
Result<> Child::pump(Source& source, const Sink& sink) {
    LineBuffer output;
    for (int wait_ms = 0;;) {
        TRY(state_.check());
        const bool has_ended = (!is_open(kOut) || wait_ms == kStopCheckMs) && has_exited();
        const bool has_failed = has_ended && (exit_.si_code != CLD_EXITED || exit_.si_status != 0);
        const bool is_over = has_failed || (has_ended && !is_open(kOut));
        const int ready = ::poll(ends_.data(), ends_.size(), is_over ? 0 : wait_ms);
        if (is_over && (ready == 0 || !is_open(kErr) || ends_[kErr].revents == 0)) break;
        wait_ms = ready > 0 ? 1 : std::clamp(wait_ms * 2, 1, kStopCheckMs);
        if (ready <= 0) continue;
        if (const auto piece = receive(kErr)) TRY(take_remarks(*piece));
        if (const auto piece = receive(kOut)) {
            const auto lines = output.add(*piece);
            if (!lines)
                return fail(Errc::Limit, "in the output of " + name() + " on " + program_.input +
                                             ", " + lines.error().context);
            TRY(sink(*lines));
        }
        if (is_open(kIn) && ends_[kIn].revents != 0) TRY(feed(source));
    }
    TRY(take_remarks({}));
    return verdict();
}

}  // namespace

Result<> run_program(const Program& program, Source source, const Sink& sink, JobState& state) {
    if (!program.command.empty()) {
        Child child(program, state);
        TRY(child.start());
        return child.pump(source, sink);
    }
    for (std::string_view lines = TRY(source()); !lines.empty(); lines = TRY(source())) {
        TRY(state.check());
        TRY(sink(lines));
    }
    return {};
}

}  // namespace asterias::mapreduce
