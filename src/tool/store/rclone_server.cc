#include "tool/store/rclone_server.h"

#include <algorithm>
#include <array>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/console/text.h"
#include "client/http_exchange.h"
#include "runtime/epoll/password.h"
#include "runtime/epoll/workers.h"
#include "tool/store/rclone.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

constexpr Duration kServerStartTime = seconds(30), kServerIdleTime = seconds(300);
constexpr int kServerLookMillis = 1000;
constexpr size_t kFirstWordsBytes = 4096, kReasonBytes = 500;
constexpr std::string_view kServerUrl = "http://127.0.0.1:";

// Files are read back and have checksums of their own, so rclone need not compare them.
constexpr std::array kServerWords = {"rclone",
                                     "rcd",
                                     "--rc-addr=127.0.0.1:0",
                                     "--rc-user=asterias",
                                     "--ask-password=false",
                                     "--ignore-checksum",
                                     kNoHeadAfterUpload,
                                     "--contimeout=10s",
                                     "--timeout=15s",
                                     "--low-level-retries=2"};

// Leaves out the secrets of Asterias, and whatever would open the server or hide its address.
std::vector<std::string> server_environment(const std::vector<std::string>& variables) {
    std::vector<std::string_view> dropped = {
        "ASTERIAS_",     "RCLONE_RC=",   "RCLONE_RC_",     "RCLONE_LOG_",     "RCLONE_USE_JSON_LOG",
        "RCLONE_SYSLOG", "RCLONE_QUIET", "RCLONE_VERBOSE", "RCLONE_PROGRESS", "NOTIFY_SOCKET"};
    std::vector<std::string> all = variables;
    if (!variables.empty()) {
        dropped.emplace_back("RCLONE_CONFIG");
        all.emplace_back("RCLONE_CONFIG=/dev/null");
    }
    for (char** next = environ; *next; ++next)
        if (std::ranges::none_of(dropped, [variable = std::string_view(*next)](auto start) {
                return variable.starts_with(start);
            }))
            all.emplace_back(*next);
    return all;
}

// fork() would copy the page tables of a large node, and stall its shards meanwhile.
[[gnu::noinline]] pid_t spawn_server(char* const* words, char* const* environment, int log) {
    // NOLINTBEGIN(clang-analyzer-*vfork,clang-analyzer-unix.Vfork,cert-pos33-c): only system calls
    const pid_t child = ::vfork();
    if (child != 0) return child;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::dup2(log, STDOUT_FILENO) < 0 || ::dup2(log, STDERR_FILENO) < 0) ::_exit(1);
    ::close_range(STDERR_FILENO + 1, ~0U, 0);
    ::execvpe(words[0], words, environment);
    ::_exit(1);
    // NOLINTEND(clang-analyzer-*vfork,clang-analyzer-unix.Vfork,cert-pos33-c)
}

}  // namespace

Result<std::shared_ptr<RcloneServer>> RcloneServer::start(
    const std::vector<std::string>& variables) {
    std::shared_ptr<RcloneServer> self(new RcloneServer);
    self->scratch_ = TRY(Scratch::make());
    self->password_ = runtime::random_digits(32);
    self->keep(kServerStartTime);
    std::vector<std::string> environment = server_environment(variables);
    environment.push_back("RCLONE_RC_PASS=" + self->password_);
    try {
        self->supervisor_ =
            runtime::start_helper([raw = self.get(), environment] { raw->supervise(environment); });
    } catch (const std::system_error& error) {
        return fail(Errc::Io, std::string("rclone cannot be started: ") + error.what());
    }
    std::unique_lock lock(self->mutex_);
    self->changed_.wait_for(lock, kServerStartTime,
                            [&self] { return self->port_ != 0 || self->has_ended_; });
    if (self->port_ != 0) return self;
    if (self->has_ended_ && self->first_words_.empty())
        return fail(Errc::Io,
                    "rclone was not found, or cannot be started. Install it: apt-get "
                    "install rclone");
    return fail(Errc::Io,
                "rclone has not started: " + cut(shown(self->first_words_), kReasonBytes));
}

RcloneServer::~RcloneServer() {
    end();
    if (supervisor_.joinable()) supervisor_.join();
}

bool RcloneServer::keep(Duration within) {
    const std::lock_guard lock(mutex_);
    wanted_until_ = std::max(wanted_until_, Clock::now() + within + kServerIdleTime);
    return !has_ended_;
}

void RcloneServer::end() {
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
    if (child_ > 0) ::kill(child_, SIGKILL);
    changed_.notify_all();
}

// The kernel kills the child when the thread that has started it ends.
void RcloneServer::supervise(std::vector<std::string> environment) {
    std::vector<std::string> words(kServerWords.begin(), kServerWords.end());
    const auto pointers_to = [](std::vector<std::string>& texts) {
        std::vector<char*> pointers(texts.size() + 1);
        std::ranges::transform(texts, pointers.begin(), [](auto& text) { return text.data(); });
        return pointers;
    };
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return end();
    const runtime::Fd log(ends[0]);
    const pid_t child =
        spawn_server(pointers_to(words).data(), pointers_to(environment).data(), ends[1]);
    ::close(ends[1]);
    std::unique_lock lock(mutex_);
    child_ = child;
    lock.unlock();
    if (child > 0) read_log(log.get());
    end();
    lock.lock();
    child_ = -1;
    lock.unlock();
    if (child > 0) ::waitpid(child, nullptr, 0);
}

// Returns when the server has ended or has to end. Its errors also come as replies to the calls.
void RcloneServer::read_log(int log) {
    for (std::array<char, 4096> piece{};;) {
        pollfd wanted{log, POLLIN, 0};
        const bool is_ready = ::poll(&wanted, 1, kServerLookMillis) > 0;
        const ssize_t size = is_ready ? ::read(log, piece.data(), piece.size()) : 0;
        const std::lock_guard lock(mutex_);
        has_ended_ = has_ended_ || (is_ready && size <= 0) || Clock::now() > wanted_until_;
        if (has_ended_) return;
        if (port_ != 0 || first_words_.size() > kFirstWordsBytes) continue;
        first_words_.append(piece.data(), static_cast<size_t>(size));
        const size_t url = first_words_.rfind(kServerUrl);
        if (url == std::string::npos) continue;
        char* rest = nullptr;
        const auto port = std::strtoul(first_words_.c_str() + url + kServerUrl.size(), &rest, 10);
        if (*rest == '/') port_ = static_cast<uint16_t>(port);
        changed_.notify_all();
    }
}

Result<> RcloneServer::call(const std::string& name, json::Object arguments, Duration timeout,
                            const std::function<void(std::string_view)>& take) {
    if (!keep(timeout)) return fail(Errc::Io, "rclone has ended");
    const auto deadline = Clock::now() + timeout;
    // Without a group, rclone would keep statistics for each call.
    arguments.add("_group", "asterias");
    const auto answer = http_exchange(
        {.address = {"127.0.0.1", port_},
         .method = "POST",
         .path = "/operations/" + name,
         .headers = {"Authorization: Basic " + json::to_base64("asterias:" + password_),
                     "Content-Type: application/json", "Connection: close"},
         .tls = nullptr,
         .timeout = timeout,
         .body = std::move(arguments).text(),
         .take_body = [&](std::string_view piece) {
             if (take) take(piece);
             return Clock::now() < deadline;
         }});
    if (answer && answer->code == 200) return {};
    if (answer) {
        // The text reaches the log, and every user who may view the cluster.
        std::string why = without_queries(json::parse_or_null(answer->body).string("error"));
        std::erase(why, '\t');
        std::ranges::replace(why, '\n', ' ');
        return fail(answer->code == 404 ? Errc::NotFound : Errc::Io,
                    "rclone " + name + " failed: " + with_advice(cut(shown(why), kReasonBytes)));
    }
    end();
    if (Clock::now() < deadline)
        return fail(Errc::Io, "rclone does not answer: " + answer.error().context);
    return fail(Errc::Timeout, "rclone " + name + " did not end within " +
                                   std::to_string(timeout / seconds(1)) + " s");
}

}  // namespace asterias::app
