// app/server/users/audit_lines.h: where the lines of the audit log go: to the log, or to
// audit-file. A thread writes the file, so that a slow disk holds up no shard. It opens the file
// for each batch of lines, so logrotate needs no signal. Threading: any thread.
#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "base/log.h"
#include "runtime/epoll/workers.h"

namespace asterias::app {

class AuditLines {
public:
    // With an empty path, the lines go to `log`.
    AuditLines(std::string path, Log log);
    ~AuditLines();

    // Returns false, and drops the line, if too much is unwritten.
    bool write(std::string line);

private:
    void flush();

    const std::string path_;
    const Log log_;
    std::mutex mutex_;
    std::string unwritten_;
    bool is_failing_ = false;  // on the thread
    std::optional<runtime::Workers> thread_;
};

}  // namespace asterias::app
