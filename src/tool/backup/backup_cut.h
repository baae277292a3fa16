// tool/backup/backup_cut.h: fixes the moment of a backup: opens the views of all groups together,
// and sets the restore points of PostgreSQL.
#pragma once

#include <functional>

#include "tool/backup/backup_cluster.h"
#include "tool/backup/backup_directory.h"
#include "tool/sql/site.h"

namespace asterias::app {

// Opens views of several groups at one moment (core/store/items.h).
// Threading: one caller. The groups are asked in parallel threads, to keep the write pause short.

// Gives each of `views` a new number, and opens it. Writes are paused for at most `lease`.
// `meanwhile` runs during the pause, so its work belongs to the same moment.
// Errors: Cancelled, with the reason. The views are then closed, and a retry may succeed.
Result<> open_at_one_moment(const Link& link, std::span<FrozenView> views, Duration lease,
                            const std::function<Result<>()>& meanwhile);

// Gives PostgreSQL the moment of a backup. Each primary sets a restore point while writers wait.
// The WAL up to it reaches the files of the cluster only afterwards, so the backup keeps it as late
// files. Threading: one thread.

// A server that does not take part makes the backup incomplete, but does not prevent it.
class BackupWal {
public:
    explicit BackupWal(sql::Site& site) : site_(site) {}

    // Has each primary archive its WAL, so that little of it is late.
    void begin(const std::vector<LiveKeyspace>& keyspaces);
    // Before each try to stop the writers, so that mark() is quick.
    void prepare();
    // Errors: Cancelled; another try may succeed.
    Result<> mark(Duration patience);
    // Behind the last mark(). Waits until no crash or failover can lose the restore points.
    void confirm();
    // Saves the WAL up to the last marks. Errors: those of the directory.
    Result<std::vector<archive::LateFile>> save(BackupDirectory& directory);
    // As in archive::Manifest. The reason for each has been told.
    const std::vector<std::string>& incomplete() const { return incomplete_; }

private:
    struct Primary {
        sql::Server server;
        std::string archived;  // the last segment that was stored before the backup
        Result<sql::Order> order = fail(Errc::Unavailable, "");
        Result<json::Value> mark = fail(Errc::Unavailable, "no restore point was set");
        int misses = 0;
    };

    Result<std::vector<FileInfo>> late_files_of(const Primary& primary);
    Result<> check_archive(const sql::Server& server, const std::string& last);
    std::vector<sql::Server> servers();
    void give_up(const std::string& server, const Error& why);

    sql::Site& site_;
    std::vector<Primary> primaries_;
    std::vector<std::string> incomplete_;
    bool may_have_servers_ = false;
};

}  // namespace asterias::app
