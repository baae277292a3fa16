#include <atomic>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/check.h"
#include "engine/rocks/rocks_internal.h"
#include "engine/rocks/table_files_internal.h"

namespace asterias::engine {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// Copying more takes longer than a shard may be held up.
constexpr size_t kBytesOnShardMost = 256 * 1024;

thread_local struct {
    bool holds = false, refused = false;
} no_wait;

// What a file system offers to a reader that must not wait.
enum class QuickReads : unsigned char {
    Cached,  // RWF_NOWAIT answers what is in the page cache
    All,     // tmpfs lacks that flag, but its files are in memory
    None,    // overlayfs and ZFS lack that flag
};

QuickReads quick_reads_of(int fd) {
    struct statfs system{};
    if (::fstatfs(fd, &system) == 0 && system.f_type == TMPFS_MAGIC) return QuickReads::All;
    char byte = 0;
    const iovec into{&byte, 1};
    const bool lacks_flag = ::preadv2(fd, &into, 1, 0, RWF_NOWAIT) < 0 && errno == EOPNOTSUPP;
    return lacks_flag ? QuickReads::None : QuickReads::Cached;
}

class TableFile final : public rocksdb::FSRandomAccessFile {
public:
    TableFile(int fd, std::string name, QuickReads quick)
        : fd_(fd), name_(std::move(name)), quick_(quick) {}
    ~TableFile() override { ::close(fd_); }

    IOStatus Read(uint64_t offset, size_t count, const IOOptions&, Slice* out, char* scratch,
                  IODebugContext*) const override {
        return NoWait::holds() ? read_now(offset, count, out, scratch)
                               : read(offset, count, out, scratch);
    }
    IOStatus Prefetch(uint64_t offset, size_t count, const IOOptions&, IODebugContext*) override {
        // readahead() may wait for the file system's own blocks.
        if (NoWait::holds()) return IOStatus::OK();
        if (::readahead(fd_, static_cast<off_t>(offset), count) != 0) return error("prefetch");
        return IOStatus::OK();
    }
    void Hint(AccessPattern pattern) override {
        switch (pattern) {
            case kNormal:
                return advise(POSIX_FADV_NORMAL);
            case kRandom:
                return advise(POSIX_FADV_RANDOM);
            case kSequential:
                return advise(POSIX_FADV_SEQUENTIAL);
            case kWillNeed:
                return advise(POSIX_FADV_WILLNEED);
            case kWontNeed:
                return advise(POSIX_FADV_DONTNEED);
        }
    }

private:
    IOStatus error(const char* what) const {
        return IOStatus::IOError(std::string(what) + " " + name_, std::strerror(errno));
    }
    void advise(int how) const { (void)::posix_fadvise(fd_, 0, 0, how); }

    // At the end of the file less than `count`.
    IOStatus read(uint64_t offset, size_t count, Slice* out, char* scratch) const {
        size_t got = 0;
        while (got < count) {
            const ssize_t n =
                ::pread(fd_, scratch + got, count - got, static_cast<off_t>(offset + got));
            if (n < 0 && errno == EINTR) continue;
            if (n < 0) return error("read");
            if (n == 0) break;
            got += static_cast<size_t>(n);
        }
        *out = Slice(scratch, got);
        return IOStatus::OK();
    }
    // Less than `count` means that the rest is on the disk, or that the file is cut short: a thread
    // that may wait finds out. So it does with every error.
    IOStatus read_now(uint64_t offset, size_t count, Slice* out, char* scratch) const {
        *out = Slice(scratch, 0);
        if (count > kBytesOnShardMost || quick_ == QuickReads::None) return NoWait::refuse();
        const iovec into{scratch, count};
        const int flags = quick_ == QuickReads::All ? 0 : RWF_NOWAIT;
        const ssize_t n = ::preadv2(fd_, &into, 1, static_cast<off_t>(offset), flags);
        if (n != static_cast<ssize_t>(count)) return NoWait::refuse();
        *out = Slice(scratch, count);
        return IOStatus::OK();
    }

    const int fd_;
    const std::string name_;
    const QuickReads quick_;
};

class TableFs final : public rocksdb::FileSystemWrapper {
public:
    TableFs(const std::shared_ptr<rocksdb::FileSystem>& target, bool real, std::optional<Log> log)
        : FileSystemWrapper(target), real_(real), log_(log) {}
    const char* Name() const override { return "TableFs"; }

    IOStatus NewRandomAccessFile(const std::string& name, const FileOptions& options,
                                 std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                 IODebugContext* debug) override {
        if (NoWait::holds()) return NoWait::refuse();
        const bool is_ours = name.ends_with(".sst") || name.ends_with(kPackSuffix);
        const int fd = real_ && is_ours ? ::open(name.c_str(), O_RDONLY | O_CLOEXEC) : -1;
        // The other way has the right words for what is wrong.
        if (fd < 0) return FileSystemWrapper::NewRandomAccessFile(name, options, file, debug);
        const QuickReads quick = quick_reads_of(fd);
        if (quick == QuickReads::None && log_ && !is_reported_.exchange(true))
            log_->info("the file system of " + name +
                       " cannot read without waiting (RWF_NOWAIT), so reads that miss the cache "
                       "cost more processor time. Raise the setting cache, or keep the data on "
                       "ext4 or XFS");
        *file = std::make_unique<TableFile>(fd, name, quick);
        return IOStatus::OK();
    }

private:
    const bool real_;
    const std::optional<Log> log_;
    std::atomic<bool> is_reported_{false};
};

class TableEnv final : public rocksdb::EnvWrapper {
public:
    TableEnv(rocksdb::Env* base, bool real, std::optional<Log> log) : EnvWrapper(base) {
        file_system_ = std::make_shared<TableFs>(base->GetFileSystem(), real, log);
        system_clock_ = base->GetSystemClock();
    }
};

}  // namespace

NoWait::NoWait() {
    CHECK(!no_wait.holds, "a read begins after the one before has ended");
    no_wait = {true, false};
}
NoWait::~NoWait() { no_wait = {}; }
bool NoWait::refused() const { return no_wait.refused; }
bool NoWait::holds() { return no_wait.holds; }
IOStatus NoWait::refuse() {
    no_wait.refused = true;
    return IOStatus::Busy();
}

std::unique_ptr<rocksdb::Env> make_table_env(rocksdb::Env* base, bool real,
                                             std::optional<Log> log) {
    return std::make_unique<TableEnv>(base, real, log);
}

}  // namespace asterias::engine
