// tool/backup/backup_lock.h: the file that keeps a prune and other commands apart while this object
// lives (docs/internals/formats/backup.md).
//
// 1. Backups may run at the same time, but no other command beside a prune.
// 2. The lock is renewed, so only that of a command which has ended or stands still becomes stale.
// 3. SIGTERM, SIGINT and SIGHUP delete the lock, and then end the process.
//
// Errors: those of the store. Threading: one thread, which takes the lock before it starts others.
#pragma once

#include <csignal>
#include <mutex>
#include <thread>

#include "client/operate.h"
#include "tool/backup/backup.h"
#include "tool/store/backup_store.h"

namespace asterias::app {

class BackupLock {
public:
    enum class Kind : bool { Backup, Prune };
    // Errors: Conflict (rule 1).
    static Result<std::unique_ptr<BackupLock>> take(const BackupOptions& options,
                                                    const Caller& caller, Kind kind);
    // Fails as take() would, but changes nothing.
    static Result<> check_free(Store& store, const std::string& target, Kind kind);
    ~BackupLock();

    // Fails if the lock is no longer there, because another command may then have begun.
    Result<> confirm();

private:
    BackupLock(const BackupOptions& options, const Caller& caller, Kind kind,
               std::unique_ptr<Store> store);
    void watch(const std::stop_token& stop);
    // These require mutex_.
    Result<> write();
    Result<Store::Sizes> list();
    Result<> exclude_others();
    Result<> renew();
    void release();

    const std::string target_;
    const Caller caller_;
    const Kind kind_;
    sigset_t signals_{}, blocked_before_{};
    std::mutex mutex_;
    std::unique_ptr<Store> store_;
    std::string held_;
    Store::Names written_;  // held_, and files that a failed renewal may have left
    int64_t written_at_ = 0;
    std::jthread watcher_;
};

}  // namespace asterias::app
