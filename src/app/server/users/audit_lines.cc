#include "app/server/users/audit_lines.h"

#include <fcntl.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "app/server/limits.def"

namespace asterias::app {

AuditLines::AuditLines(std::string path, Log log) : path_(std::move(path)), log_(log) {
    if (!path_.empty()) thread_.emplace("ast-audit", 1);
}

AuditLines::~AuditLines() {
    if (!thread_) return;
    thread_->join();
    flush();
}

bool AuditLines::write(std::string line) {
    if (!thread_) {
        log_.info(std::move(line));
        return true;
    }
    const std::lock_guard lock(mutex_);
    if (unwritten_.size() > kAuditUnwrittenBytesMax) return false;
    if (unwritten_.empty()) thread_->push([this] { flush(); });
    unwritten_.append(line).push_back('\n');
    return true;
}

// If the audit file cannot be written, the lines go to the log instead.
void AuditLines::flush() {
    std::unique_lock lock(mutex_);
    const std::string lines = std::exchange(unwritten_, {});
    lock.unlock();
    if (lines.empty()) return;
    const int file =
        ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0600);
    errno = file < 0 ? errno : ENOSPC;  // a short write sets no errno
    const bool failed = file < 0 || ::write(file, lines.data(), lines.size()) != std::ssize(lines);
    const std::string why = std::generic_category().message(errno);
    if (file >= 0) ::close(file);
    if (!std::exchange(is_failing_, failed) && failed)
        log_.error("audit-file " + path_ + " cannot be written, so its lines follow here: " + why);
    for (size_t at = 0; failed && at < lines.size(); at = lines.find('\n', at) + 1)
        log_.warn(lines.substr(at, lines.find('\n', at) - at));
}

}  // namespace asterias::app
