#include "app/server/start_file/applier.h"

#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/config/contradictions.h"
#include "app/server/gateways.h"
#include "app/server/users/guard.h"
#include "base/backoff.h"
#include "client/console/text_file.h"
#include "core/catalogue/pause.h"
#include "core/site/phase.h"
#include "runtime/epoll/system.h"
#include "service/cluster/access.h"
#include "wire/text.h"

namespace asterias::app {
namespace {

constexpr const char* kThisProgram = "/proc/self/exe";
constexpr Duration kApplierLook = milliseconds(50);

// A command of this program, whose output is kept in memory. The destructor kills it.
class OwnCommand {
public:
    OwnCommand(std::vector<std::string> words, const std::string& password) {
        constexpr std::string_view kVariable = "ASTERIAS_PASSWORD=";
        std::string own = std::string(kVariable) + password;
        std::vector<char*> arguments(words.size() + 1), variables{own.data()};
        std::ranges::transform(words, arguments.begin(),
                               [](std::string& word) { return word.data(); });
        for (char** one = environ; *one; ++one)
            if (!std::string_view(*one).starts_with(kVariable)) variables.push_back(*one);
        variables.push_back(nullptr);
        posix_spawn_file_actions_t files;
        ::posix_spawn_file_actions_init(&files);
        for (const int stream : {STDOUT_FILENO, STDERR_FILENO})
            ::posix_spawn_file_actions_adddup2(&files, output_.get(), stream);
        ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
        ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
        posix_spawnattr_t how;  // its mask of signals is empty
        ::posix_spawnattr_init(&how);
        ::posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
        error_ =
            ::posix_spawn(&pid_, kThisProgram, &files, &how, arguments.data(), variables.data());
        ::posix_spawnattr_destroy(&how);
        ::posix_spawn_file_actions_destroy(&files);
    }
    OwnCommand(const OwnCommand&) = delete;
    ~OwnCommand() {
        if (pid_ > 0) ::kill(-pid_, SIGKILL);
        has_ended(0);
    }

    bool has_ended(int flags) {
        if (pid_ > 0 && TEMP_FAILURE_RETRY(::waitpid(pid_, &status_, flags)) != 0) pid_ = 0;
        return pid_ <= 0;
    }
    bool has_succeeded() const { return status_ == 0; }
    std::string output() const {
        if (error_ != 0) return runtime::errno_error(error_, "start asterias apply").context;
        std::string text(std::max<off_t>(::lseek(output_.get(), 0, SEEK_END), 0), '\0');
        text.resize(std::max<ssize_t>(::pread(output_.get(), text.data(), text.size(), 0), 0));
        return text.empty() ? "asterias apply was killed" : text;
    }

private:
    runtime::Fd output_{::memfd_create("asterias-apply", MFD_CLOEXEC)};
    pid_t pid_ = 0;
    int error_ = 0, status_ = -1;
};

}  // namespace

Result<> check_start_file(const config::Settings& settings) {
    if (settings.apply.empty()) return {};
    if (!settings.tls_client_ca.empty() && settings.tls_cert.empty())
        return fail(Errc::InvalidArgument,
                    "With tls-client-ca, it needs a tls-cert that is also valid for a client.\n");
    OwnCommand check({"asterias", "apply", "--check", settings.apply}, "");
    check.has_ended(0);
    if (check.has_succeeded()) return {};
    return fail(Errc::InvalidArgument, check.output());
}

Applier::Applier(ApplierParts parts) : parts_(parts), scope_(parts_.access.shard()) {}

void Applier::start() {
    is_due_ = true;
    if (!stops_ && !std::exchange(is_running_, true)) scope_.spawn("serve.apply", run());
}

port::Task<> Applier::close() {
    stops_ = true;
    co_await scope_.close();
}

bool Applier::must_wait() const {
    const auto known = parts_.access.catalogue();
    return catalogue::is_paused(*known) || !site::expect_primary(*known);
}

std::string Applier::trouble() const {
    return is_ready_ || must_wait() ? "" : "the file of the setting apply is not applied yet";
}

// The output names users and buckets, which not every reader of findings may see.
std::vector<admin::Finding> Applier::findings() const {
    if (failure_.empty()) return {};
    return {{admin::FindingCode::ApplyFailing,
             "the file " + parts_.settings.apply + " cannot be applied",
             "The log of the node names the line and the reason. Correct the file; the node tries "
             "again within a minute"}};
}

// The child connects to a port that this process holds, so it need not verify the certificate.
std::vector<std::string> Applier::command() const {
    const config::Settings& settings = parts_.settings;
    const port::Address own{config::is_wildcard(settings.host) ? "127.0.0.1" : settings.host,
                            parts_.gateways.addresses().at("http").port};
    std::vector<std::string> words;
    const auto add = [&](std::initializer_list<std::string> first) {
        words.insert(words.end(), first);
        words.insert(words.end(),
                     {"--node", own.describe(), "--profile=none", "--user", Guard::kApplier});
        if (settings.secure || !settings.tls_cert.empty() || parts_.gateways.clients_need_tls())
            words.emplace_back("--tls-no-verify");
        if (!settings.tls_client_ca.empty())
            words.insert(words.end(),
                         {"--tls-cert", settings.tls_cert, "--tls-key", settings.tls_key});
    };
    // Two nodes that began at once could each write another header into a new store of backups.
    const bool takes_turns = parts_.access.catalogue()->nodes.size() > 1;
    if (takes_turns) {
        add({"asterias", "lock", "run", "asterias:apply", "--wait=600"});
        words.emplace_back("--");
    }
    add({takes_turns ? kThisProgram : "asterias", "apply", settings.apply, "--no-variables"});
    return words;
}

port::Task<> Applier::pause(Duration time) {
    const Instant end = parts_.access.now() + time;
    while (!stops_ && !is_due_ && parts_.access.now() < end)
        co_await port::sleep(parts_.access.shard(), 4 * kApplierLook);
}

port::Task<> Applier::run() {
    for (Backoff backoff(seconds(1), seconds(60)); !stops_;) {
        is_due_ = false;
        if (must_wait()) {
            co_await pause(seconds(1));
            continue;
        }
        const bool is_applied = co_await attempt();
        if (is_applied && !is_due_) break;
        co_await pause(backoff.next());
    }
    is_running_ = false;
}

port::Task<bool> Applier::attempt() {
    const std::string digest =
        runtime::sha256_digits(read_text_file(parts_.settings.apply).value_or(""));
    OwnCommand child(command(), parts_.guard.admit_applier());
    while (!stops_ && !child.has_ended(WNOHANG))
        co_await port::sleep(parts_.access.shard(), kApplierLook);
    parts_.guard.dismiss_applier();
    if (stops_) co_return false;
    const bool is_applied = child.has_succeeded();
    const std::string output = child.output();
    if (std::exchange(failure_, is_applied ? "" : output) != output)
        for (const std::string& line : wire::split_words(output, "\n"))
            is_applied ? parts_.log.info(line) : parts_.log.error(line);
    // A new file that fails halts a rollout. A file that has worked must not keep clients away.
    const std::string mark = parts_.settings.data + "/applied";
    const bool is_known = read_small_file(mark).value_or("") == digest;
    if (is_applied && !is_known) std::ignore = write_private_file(mark, digest);
    is_ready_ |= is_applied || is_known;
    co_return is_applied;
}

}  // namespace asterias::app
