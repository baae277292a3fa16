// asterias lock run and elect run: a program that runs while this process holds a lock.
//
// The lease is sure to last for its time from the moment at which a successful renewal was sent.
// The program gets SIGTERM when three quarters of that have passed, and SIGKILL at the end. A
// thread renews, so a node that hangs does not delay either signal.
#include <atomic>
#include <cstdio>
#include <cstring>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include "app/cli/commands.h"
#include "client/console/json_output.h"
#include "client/console/text.h"

namespace asterias::app {
namespace {

constexpr Duration kHoldStep = milliseconds(20), kHoldRetry = milliseconds(100);
constexpr Duration kAskWait = seconds(1);  // of one request; the place in the queue stays
constexpr int kCannotRun = 127, kBySignal = 128;

std::atomic<int> stop_signal{0};

// Unlike the steady clock, it goes on while the machine sleeps.
Duration uptime() {
    timespec now{};
    ::clock_gettime(CLOCK_BOOTTIME, &now);
    return seconds(now.tv_sec) + Duration(now.tv_nsec);
}

Duration duration_of(double in_seconds) {
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(in_seconds));
}

std::string own_label() {
    char host[256] = {};
    ::gethostname(host, sizeof host - 1);
    return std::string(host) + ":" + std::to_string(::getpid());
}

// A connection that goes on to the next node after any trouble.
class HoldLink {
public:
    explicit HoldLink(RedisDoors doors) : doors_(std::move(doors)) {}

    // nullopt: there was no answer, or one that may change.
    std::optional<resp::Value> ask(const RespClient::Command& command, Duration within) {
        if (!client_)
            if (auto entered = doors_.enter(true)) client_ = std::move(*entered);
        if (!client_) return std::nullopt;
        client_->set_timeout(within);
        auto answer = client_->call(command);
        if (answer && (!answer->is_error() || exit_code_of(*answer) != kFailed))
            return std::move(*answer);
        client_.reset();
        doors_.pass_on();
        return std::nullopt;
    }

private:
    RedisDoors doors_;
    std::optional<RespClient> client_;
};

class HeldLease {
public:
    HeldLease(const RedisDoors& doors, std::string given, Duration ttl, Duration asked_at)
        : id(std::move(given)),
          ttl_(ttl),
          until_(asked_at + ttl),
          renewer_([this, doors](const std::stop_token& stop) { renew(HoldLink(doors), stop); }) {}

    // For so long it is sure to last.
    Duration left() const { return is_over_ ? Duration() : until_.load() - uptime(); }
    bool is_over() const { return is_over_; }

    const std::string id;

private:
    void renew(HoldLink link, const std::stop_token& stop) {
        while (!stop.stop_requested() && !is_over_) {
            std::this_thread::sleep_for(kHoldStep);
            if (left() > ttl_ / 4 * 3) continue;
            const Duration sent_at = uptime();
            const auto answer =
                link.ask({"LEASE.RENEW", id}, std::min<Duration>(ttl_ / 4, seconds(2)));
            if (answer && answer->is_error()) is_over_ = true;
            if (answer && !answer->is_error()) until_ = sent_at + ttl_;
            if (!answer) std::this_thread::sleep_for(kHoldRetry);
        }
    }

    const Duration ttl_;
    std::atomic<Duration> until_;
    std::atomic<bool> is_over_{false};
    std::jthread renewer_;
};

class LockRun {
public:
    LockRun(const LockRunOptions& options, const Caller& caller, const RedisDoors& doors)
        : options_(options),
          caller_(caller),
          doors_(doors),
          link_(doors),
          ttl_(duration_of(options.ttl_s)) {}

    int run() {
        while (true) {
            const auto token = acquire();
            const auto code = token ? supervise(*token) : token.error();
            if (lease_) std::ignore = link_.ask({"LEASE.REVOKE", lease_->id}, seconds(2));
            lease_.reset();
            if (code) return *code;
            if (stop_signal) return kBySignal + stop_signal;
            report("lost", "the lock was lost, so the program was ended");
            if (!options_.elects) return kCheckFailed;
        }
    }

private:
    void report(const char* event, const std::string& text, const std::string& token = "") const {
        if (!options_.json) return text.empty() ? void() : caller_.tell(text);
        json::Object line =
            json::Object().add("event", event).merge(bytes_field("name", options_.name));
        if (!token.empty()) line.add("token", token);
        std::fprintf(stderr, "%s\n", std::move(line).text().c_str());
    }

    RespClient::Command request(Duration wait) const {
        RespClient::Command words{"LOCK.ACQUIRE", options_.name, lease_->id};
        if (options_.elects)
            words.insert(words.end(),
                         {"VALUE", options_.value.empty() ? own_label() : options_.value});
        if (options_.shared) words.emplace_back("SHARED");
        if (options_.limit) words.insert(words.end(), {"LIMIT", std::to_string(options_.limit)});
        if (wait >= milliseconds(1))
            words.insert(words.end(), {"WAIT", std::to_string(wait / milliseconds(1)), "STAY"});
        return words;
    }

    std::optional<resp::Value> grant() {
        const Duration asked_at = uptime();
        auto answer =
            link_.ask({"LEASE.GRANT", std::to_string(ttl_ / milliseconds(1)), "LABEL", own_label()},
                      seconds(10));
        if (answer && !answer->is_error())
            lease_.emplace(doors_, answer->text.str(), ttl_, asked_at);
        return answer;
    }

    // The token, or the exit code.
    std::expected<std::string, int> acquire() {
        const Duration end =
            options_.wait_s ? uptime() + duration_of(*options_.wait_s) : Duration::max();
        for (bool has_told = false; !stop_signal;) {
            if (lease_ && lease_->is_over()) lease_.reset();
            auto answer = lease_ ? std::nullopt : grant();
            const Duration wait = has_told ? std::min(kAskWait, end - uptime()) : Duration();
            if (lease_) answer = link_.ask(request(wait), kAskWait + seconds(5));
            if (answer && answer->is_error() && answer->text.view().starts_with("NO") &&
                !answer->text.view().starts_with("NOPERM")) {
                lease_.reset();
                continue;
            }
            if (answer && answer->is_error())
                return std::unexpected(caller_.fail(kRefused, answer->text.str()));
            if (answer && !answer->is_null() && lease_->left() > ttl_ / 2)
                return answer->text.str();
            if (!answer || !answer->is_null()) std::this_thread::sleep_for(kHoldRetry);
            if (uptime() >= end && !answer)
                return std::unexpected(
                    caller_.fail(kFailed, "no leader answers; run asterias why"));
            if (!answer || !answer->is_null()) continue;
            if (uptime() >= end)
                return std::unexpected(
                    caller_.fail(kCheckFailed, "another one holds " + shown(options_.name)));
            if (!std::exchange(has_told, true))
                report("waiting", "waiting for " + shown(options_.name));
        }
        return std::unexpected(kBySignal + stop_signal);
    }

    // Without a terminal it gets a process group, so that the signals reach its children, too.
    pid_t start(const std::string& token, bool has_group) const {
        std::vector<std::string> variables{"ASTERIAS_LOCK=" + options_.name,
                                           "ASTERIAS_TOKEN=" + token};
        for (char** one = environ; *one; ++one)
            if (const std::string_view text = *one;
                !text.starts_with("ASTERIAS_LOCK=") && !text.starts_with("ASTERIAS_TOKEN="))
                variables.emplace_back(text);
        const auto pointers_to = [](const std::vector<std::string>& texts) {
            std::vector<char*> all;
            all.reserve(texts.size() + 1);
            for (const std::string& text : texts)
                all.push_back(const_cast<char*>(text.c_str()));
            all.push_back(nullptr);
            return all;
        };
        const std::vector<char*> words = pointers_to(options_.command),
                                 environment = pointers_to(variables);
        const std::string failure = "asterias: cannot run " + shown(options_.command[0]) + "\n";
        const pid_t parent = ::getpid(), child = ::fork();
        if (child >= 0 && has_group) ::setpgid(child, 0);
        if (child != 0) return child;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::signal(SIGPIPE, SIG_DFL);
        if (::getppid() == parent) ::execvpe(words[0], words.data(), environment.data());
        std::ignore = ::write(STDERR_FILENO, failure.data(), failure.size());
        ::_exit(kCannotRun);
    }

    // The exit code of the program, or nullopt if the lock was lost.
    std::optional<int> supervise(const std::string& token) {
        report("acquired", options_.elects ? "leading " + shown(options_.name) : "", token);
        const bool has_group = !::isatty(STDIN_FILENO);
        const pid_t child = start(token, has_group);
        if (child < 0) return caller_.fail(kFailed, std::string("fork: ") + std::strerror(errno));
        const pid_t all = has_group ? -child : child;
        std::optional<Duration> kill_at;
        bool has_passed_on = false;
        siginfo_t ended{};
        // The program is not collected yet, so its process group keeps its number.
        while (::waitid(P_PID, static_cast<id_t>(child), &ended, WEXITED | WNOHANG | WNOWAIT) ==
                   0 &&
               ended.si_pid == 0) {
            if (stop_signal && !std::exchange(has_passed_on, true)) ::kill(all, stop_signal);
            if (!kill_at && lease_->left() <= ttl_ / 4) {
                kill_at = uptime() + (lease_->is_over() ? std::min<Duration>(ttl_ / 4, seconds(1))
                                                        : lease_->left());
                ::kill(all, SIGTERM);
            }
            if (kill_at && uptime() + kHoldStep >= *kill_at) ::kill(all, SIGKILL);
            std::this_thread::sleep_for(kHoldStep);
        }
        const bool is_lost = kill_at || lease_->left() <= Duration();
        if (is_lost) ::kill(all, SIGKILL);
        ::waitpid(child, nullptr, 0);
        if (is_lost) return std::nullopt;
        return ended.si_code == CLD_EXITED ? ended.si_status : kBySignal + ended.si_status;
    }

    const LockRunOptions& options_;
    const Caller& caller_;
    const RedisDoors& doors_;
    HoldLink link_;
    const Duration ttl_;
    std::optional<HeldLease> lease_;
};

}  // namespace

int run_under_lock(const LockRunOptions& options) {
    const Caller caller{options.elects ? "elect run" : "lock run", "--node", options.json};
    auto doors = RedisDoors::make(options.access, caller);
    if (!doors) return doors.error();
    if (const auto entered = doors->enter(); !entered) return entered.error();
    for (const int number : {SIGINT, SIGTERM, SIGHUP})
        ::signal(number, [](int received) { stop_signal = received; });
    return LockRun(options, caller, *doors).run();
}

}  // namespace asterias::app
