// app/backup/status.h: the reply of GET /v1/backup. Times are milliseconds since 1970.
#pragma once

#include "service/backup/report.h"
#include "wire/admin/fields.h"

namespace asterias::app {

struct ScheduledBackup {
    uint64_t id = 0;
    int64_t began_ms = 0, finished_ms = 0;
    uint64_t bytes = 0, read_bytes = 0;
    bool good = true;  // false if the store has lost a file since
    JSON_FIELDS(id, began_ms, finished_ms, bytes, read_bytes, good)
};

struct BackupPeriod {
    int64_t from_ms = 0;
    std::optional<int64_t> to_ms{};
    JSON_FIELDS(from_ms, to_ms)
};

struct BackupStatus {
    bool scheduled = false;
    std::string store{};
    bool encrypted = false;
    int64_t every_ms = 0, keep_ms = 0;
    int64_t now_ms = 0;
    std::optional<uint64_t> shipper{};  // the node, if it has answered
    std::optional<std::string> timeline{};
    std::optional<BackupPeriod> restorable{};
    std::vector<BackupPeriod> gaps{};
    std::vector<BackupPeriod> inexact{};  // a whole restore of these times needs --inexact
    std::vector<ScheduledBackup> backups{};
    std::optional<uint64_t> running_bytes{};  // that a running backup has read
    int64_t next_ms = 0;
    uint64_t request = 0, fulfilled = 0;  // a requested backup is done when the two are equal
    std::optional<std::string> delay{};
    std::vector<admin::Finding> findings{};
    JSON_FIELDS(scheduled, store, encrypted, every_ms, keep_ms, now_ms, shipper, timeline,
                restorable, gaps, inexact, backups, running_bytes, next_ms, request, fulfilled,
                delay, findings)
};

BackupStatus reply_of(const backup::Status& status);
// Returns a time as an option takes it, such as "7d".
std::string period_text(int64_t ms);
std::string text_of(const BackupStatus& status);

}  // namespace asterias::app
