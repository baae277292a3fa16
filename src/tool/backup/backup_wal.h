// tool/backup/backup_wal.h: gives PostgreSQL the moment of a backup. Each primary sets a restore
// point while writers wait. The WAL up to it reaches the files of the cluster only afterwards, so
// the backup keeps it as late files. Threading: one thread.
#pragma once

#include "tool/backup/backup_directory.h"
#include "tool/sql/order.h"

namespace asterias::app {

// A server that does not take part costs a warning, and not the backup.
class BackupWal {
public:
    // Has each primary archive its WAL, so that little of it is late.
    explicit BackupWal(sql::Site& site);

    // Before each try to stop the writers, so that mark() is quick.
    void prepare();
    // Errors: Cancelled; another try may succeed.
    Result<> mark(Duration patience);
    // Behind the last mark(). Waits until no crash or failover can lose the restore points.
    void confirm();
    // Saves the WAL up to the last marks. Errors: those of the directory.
    Result<std::vector<archive::LateFile>> save(BackupDirectory& directory);

private:
    struct Primary {
        sql::Server server;
        std::string archived;  // the last segment that was stored before the backup
        Result<sql::Order> order = fail(Errc::Unavailable, "");
        Result<json::Value> mark = fail(Errc::Unavailable, "no restore point was set");
        int misses = 0;
    };

    Result<std::vector<FileInfo>> late_files_of(const Primary& primary);
    void warn(const Primary& primary, const Error& why) const;

    sql::Site& site_;
    std::vector<Primary> primaries_;
};

// Stores the late files in the cluster. It may run twice.
// Errors: those of the directory and of client/link.h.
Result<> restore_late_files(const archive::Manifest& manifest, BackupDirectory& directory,
                            FileClient& files);

}  // namespace asterias::app
