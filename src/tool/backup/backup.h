// tool/backup/backup.h: asterias backup, backup list|verify|prune, and asterias restore
// (docs/operate/backup.md). Each returns an exit code, or an error that is not printed yet.
#pragma once

#include "tool/backup/limits.def"
#include "tool/transfer/transfer.h"

namespace asterias::app {

struct BackupOptions {
    std::string target;
    TransferOptions link;  // only access, timeout_s and json are used
    std::string http;      // HOST:PORT, or empty to ask the node
    std::string passphrase_file;
    uint32_t store_timeout_s = kStoreTimeoutSeconds;
    bool encrypt = false;
    uint64_t rate = 32 * 1024 * 1024;  // backup: bytes per second, or 0 for no limit
    uint64_t restore_rate = 0;
    std::string id;
    uint32_t keep = 0, keep_days = 0;  // for prune
    bool dry_run = false;              // for prune
    std::string keyspace, as;          // for restore
    bool cancel = false;               // for restore
    bool partial = false;              // for restore
};

// Returns kCheckFailed if a keyspace was left out, or if PostgreSQL commits may be missing.
Result<int> take_backup(const BackupOptions& options, const Caller& caller);
// The next two functions return kCheckFailed if a backup is damaged.
Result<int> list_backups(const BackupOptions& options, const Caller& caller);
Result<int> verify_backups(const BackupOptions& options, const Caller& caller);
Result<int> prune_backups(const BackupOptions& options, const Caller& caller);
Result<int> restore_backup(const BackupOptions& options, const Caller& caller);

}  // namespace asterias::app
