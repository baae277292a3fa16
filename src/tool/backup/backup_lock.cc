#include "tool/backup/backup_lock.h"

#include <algorithm>
#include <optional>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

#include "tool/backup/limits.def"

namespace asterias::app {
namespace {

constexpr int64_t kRenewalSeconds = 3600;
constexpr timespec kBetweenLooks{0, 20'000'000};

int64_t unix_seconds() {
    return std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
}

// Names the host and its PID namespace. Successive containers may get the same name.
std::string this_machine() {
    char host[256] = {};
    ::gethostname(host, sizeof host - 1);
    struct stat space{};
    ::stat("/proc/self/ns/pid", &space);
    return host + ("-" + std::to_string(space.st_ino));
}

// The holder of a lock, parsed from the name of the lock file.
struct Holder {
    std::string command;
    int64_t since = 0;
    pid_t process = 0;
    std::string machine{};

    static std::optional<Holder> of(const std::string& file) {
        std::istringstream words(file.substr(file.find('/') + 1));
        Holder holder;
        char separator = 0;
        std::getline(words, holder.command, '_') >> holder.since >> separator >> holder.process >>
            separator >> holder.machine;
        if (!words || holder.process <= 0 || file.ends_with(kPartial) ||
            (holder.command != "backup" && holder.command != "prune"))
            return std::nullopt;
        return holder;
    }

    std::string file() const {
        return "locks/" + command + "_" + std::to_string(since) + "_" + std::to_string(process) +
               "_" + machine;
    }

    // Requires: this process has not written the lock.
    bool is_stale() const {
        const int64_t now = unix_seconds();
        if (since < now - kStaleSeconds || since > now + kStaleSeconds) return true;
        return machine == this_machine() &&
               (process == ::getpid() || (::kill(process, 0) != 0 && errno == ESRCH));
    }
};

// Errors: Conflict if one of the locks excludes a command of this kind.
Result<Store::Names> stale_locks(const Store::Sizes& locks, const std::string& target,
                                 BackupLock::Kind kind) {
    Store::Names stale;
    for (const auto& [file, size] : locks) {
        const auto holder = Holder::of(file);
        if (!holder || (kind == BackupLock::Kind::Backup && holder->command == "backup")) continue;
        if (!holder->is_stale())
            return fail(Errc::Conflict, "a " + holder->command + " is running in " + target +
                                            ". Try again later. If it was killed, delete " + file);
        stale.push_back(file);
    }
    return stale;
}

}  // namespace

BackupLock::BackupLock(const BackupOptions& options, const Caller& caller, Kind kind,
                       std::unique_ptr<Store> store)
    : target_(options.target), caller_(caller), kind_(kind), store_(std::move(store)) {
    ::sigemptyset(&signals_);
    for (const int signal : {SIGTERM, SIGINT, SIGHUP})
        if (struct sigaction action{};
            ::sigaction(signal, nullptr, &action) == 0 && action.sa_handler != SIG_IGN)  // nohup
            ::sigaddset(&signals_, signal);
    ::pthread_sigmask(SIG_BLOCK, &signals_, &blocked_before_);
    watcher_ = std::jthread([this](const std::stop_token& stop) { watch(stop); });
}

BackupLock::~BackupLock() {
    {
        const std::scoped_lock lock(mutex_);
        release();
    }
    watcher_.request_stop();
    watcher_.join();
    ::pthread_sigmask(SIG_SETMASK, &blocked_before_, nullptr);
}

// Each command writes its lock before listing the others, so one of two racing commands sees both.
Result<std::unique_ptr<BackupLock>> BackupLock::take(const BackupOptions& options,
                                                     const Caller& caller, Kind kind) {
    auto store = TRY(open_store(options.target, seconds(options.store_timeout_s)));
    std::unique_ptr<BackupLock> self(new BackupLock(options, caller, kind, std::move(store)));
    const std::scoped_lock lock(self->mutex_);
    TRY(self->write());
    self->held_ = self->written_.back();
    TRY(self->exclude_others());
    return self;
}

Result<> BackupLock::check_free(Store& store, const std::string& target, Kind kind) {
    const auto locks = TRY(store.list("locks"));
    TRY(stale_locks(locks, target, kind));
    return {};
}

Result<> BackupLock::confirm() {
    const std::scoped_lock lock(mutex_);
    TRY(list());
    return {};
}

Result<> BackupLock::write() {
    written_at_ = unix_seconds();
    const Holder own{kind_ == Kind::Prune ? "prune" : "backup", written_at_, ::getpid(),
                     this_machine()};
    TRY(store_->put(written_.emplace_back(own.file()), Bytes::literal("\n")));
    return store_->flush();
}

// Lists the locks. A listing that lacks this command's own lock cannot be trusted.
Result<Store::Sizes> BackupLock::list() {
    auto locks = TRY(store_->list("locks"));
    if (locks.contains(held_)) return locks;
    return fail(Errc::Io, target_ + " does not list the lock of this command, " + held_ +
                              ". It was deleted, or the store is failing. Run the command again");
}

// Stale locks are deleted before this command continues, so that a live holder notices the loss.
Result<> BackupLock::exclude_others() {
    auto locks = TRY(list());
    locks.erase(held_);
    const Store::Names stale = TRY(stale_locks(locks, target_, kind_));
    return store_->remove(stale);
}

Result<> BackupLock::renew() {
    TRY(write());
    TRY(list());
    held_ = written_.back();
    TRY(store_->remove({written_.begin(), written_.end() - 1}));
    written_ = {held_};
    return {};
}

void BackupLock::release() {
    if (!store_) return;
    // If the lock was never stored, the command reports that error.
    if (const auto removed = store_->remove(written_); !removed && !held_.empty())
        caller_.tell("the lock " + held_ + " could not be deleted, and may hold up other " +
                     "commands for 24 hours: " + removed.error().context);
    store_.reset();
}

void BackupLock::watch(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
        if (const int signal = ::sigtimedwait(&signals_, nullptr, &kBetweenLooks); signal > 0) {
            // A second signal ends the process at once, and so does a store that does not answer.
            ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
            ::alarm(kReleaseSeconds);
            const std::scoped_lock lock(mutex_);
            release();
            ::raise(signal);
            ::_exit(128 + signal);  // PID 1 of a container ignores the raised signal
        }
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock || !store_ || held_.empty() || unix_seconds() < written_at_ + kRenewalSeconds)
            continue;
        if (const auto renewed = renew(); !renewed)
            caller_.tell("the lock could not be renewed: " + renewed.error().context);
    }
}

}  // namespace asterias::app
