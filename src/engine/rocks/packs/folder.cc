#include <algorithm>
#include <charconv>
#include <fcntl.h>
#include <filesystem>
#include <future>
#include <random>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/checksum/crc32c.h"
#include "base/hash.h"
#include "engine/rocks/packs/folder_internal.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine::packs {
namespace {

// The wait is counted in steps, so that a pause of the whole process fails no disk.
constexpr Duration kCallStep = milliseconds(100);
constexpr int kCallSteps = 100;
constexpr size_t kCopiedBytes = size_t{1024} * 1024;
constexpr off_t kUnwrittenBytes = off_t{8} * 1024 * 1024;  // of a copy that passes no gate
constexpr std::string_view kUnfinishedName = "unfinished";

std::unexpected<Error> failure_at(const std::string& path, int number = errno) {
    const bool lacks_resources = number == EMFILE || number == ENFILE || number == ENOMEM;
    const Errc code = number == ENOSPC || number == EDQUOT ? Errc::NoSpace
                      : number == ENOENT                   ? Errc::NotFound
                      : lacks_resources                    ? Errc::Limit
                                                           : Errc::Io;
    return fail(code, path + ": " + std::generic_category().message(number));
}

template <typename T>
Result<T> of_source(Result<T> result) {
    if (!result && result.error().code != Errc::Limit) result.error().code = Errc::Corrupt;
    return result;
}

}  // namespace

struct Folder::File {
    struct Piece {
        off_t offset = 0;
        Bytes bytes{};
    };

    File(std::string name, int descriptor) : path(std::move(name)), fd(descriptor) {}
    File(const File&) = delete;
    ~File() { ::close(fd); }

    Result<void> check(int64_t returned) const {
        if (returned < 0) return failure_at(path);
        return {};
    }
    Result<void> sync() const { return check(::fsync(fd)); }

    // Skips holes. The piece at the end of the file is empty.
    Result<Piece> read(off_t from, size_t most) const {
        const off_t data = ::lseek(fd, from, SEEK_DATA);
        const bool has_ended = data < 0 && errno == ENXIO;
        if (!has_ended) TRY(check(data));
        const off_t end = has_ended ? ::lseek(fd, 0, SEEK_END) : ::lseek(fd, data, SEEK_HOLE);
        TRY(check(end));
        if (has_ended) return Piece{end};
        // The collector may have made a hole between the two seeks.
        const size_t count = std::clamp<size_t>(end - data, 1, most);
        BytesBuilder bytes(count);
        const ssize_t got = ::pread(fd, bytes.extend(count), count, data);
        if (got <= 0) return failure_at(path, got < 0 ? errno : EIO);
        return Piece{data, bytes.take().slice(0, got)};
    }

    Result<void> write(const Piece& piece) const {
        off_t at = piece.offset;
        for (std::string_view rest = piece.bytes.view(); !rest.empty();) {
            const ssize_t written = ::pwrite(fd, rest.data(), rest.size(), at);
            TRY(check(written));
            rest.remove_prefix(written);
            at += written;
        }
        return {};
    }

    // Hands all bytes to the device, and waits for those before `end`.
    Result<void> write_back(off_t end) const {
        int result = ::sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
        if (result == 0 && end > 0)
            result = ::sync_file_range(fd, 0, end, SYNC_FILE_RANGE_WAIT_BEFORE);
        return check(result < 0 && errno == ENOSYS ? 0 : result);
    }

    const std::string path;
    const int fd;
};

uint64_t pack_named(std::string_view name) {
    uint64_t pack = 0;
    std::from_chars(name.data(), name.data() + name.size(), pack);
    return name == std::to_string(pack).append(kPackSuffix) ? pack : 0;
}

std::string Folder::path_of(uint64_t pack) const {
    return path + "/" + std::to_string(pack).append(kPackSuffix);
}

// Two paths may lead to one folder, and their threads must not write to the same file.
std::string Folder::unfinished_path() const {
    return path + "/" + std::string(kUnfinishedName) + "-" + std::to_string(stable_hash(path));
}

Result<void> Folder::run(std::move_only_function<void()> work) {
    if (calls_ == 0) is_stuck_ = false;
    if (!is_stuck_) {
        std::promise<void> done;
        const std::future<void> ended = done.get_future();
        ++calls_;
        threads_.run([this, own = std::move(work), tell = std::move(done)]() mutable {
            std::exchange(own, {})();
            --calls_;
            tell.set_value();
        });
        for (int step = 0; step < kCallSteps && !is_stuck_; ++step)
            if (ended.wait_for(kCallStep) == std::future_status::ready) return {};
        is_stuck_ = true;
    }
    return fail(Errc::Timeout, path + " does not answer");
}

Result<Folder::FilePtr> Folder::open(std::string name, int flags) {
    return call([own = std::move(name), flags]() -> Result<FilePtr> {
        const int fd = ::open(own.c_str(), flags | O_CLOEXEC, 0600);
        if (fd < 0) return failure_at(own);
        return std::make_shared<File>(own, fd);
    });
}

Result<bool> Folder::has_beside(const std::string& name) {
    return call([file = path.substr(0, path.rfind('/') + 1) + name]() -> Result<bool> {
        if (::access(file.c_str(), F_OK) == 0) return true;
        if (errno == ENOENT || errno == ENOTDIR) return false;
        return failure_at(file);
    });
}

Result<Folder::Probe> Folder::probe(bool creates) {
    if (!directory_) {
        const FilePtr parent = TRY(open(path.substr(0, path.rfind('/')), O_DIRECTORY));
        TRY(call([this, parent, creates]() -> Result<void> {
            if (!creates || ::access(path.c_str(), F_OK) == 0) return {};
            return ::mkdir(path.c_str(), 0700) == 0 ? parent->sync() : failure_at(path);
        }));
        const FilePtr opened = TRY(open(path, O_DIRECTORY));
        TRY(call([this, opened]() -> Result<void> {
            if (home_ && ::flock(opened->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
                return fail(Errc::Conflict, path + " is in use by another process or path");
            // A killed process may have left a name unsynced. A read-only disk is still read.
            std::ignore = opened->sync();
            return {};
        }));
        directory_ = opened;
    }
    const auto stamp = open(stamp_path(), O_RDONLY);
    if (!stamp && stamp.error().code != Errc::NotFound) return std::unexpected(stamp.error());
    return call([this, held = directory_, file = stamp.value_or(nullptr)]() -> Result<Probe> {
        struct stat named{}, own{};
        struct statvfs space{};
        TRY(held->check(::stat(path.c_str(), &named)));
        TRY(held->check(::fstat(held->fd, &own)));
        if (named.st_dev != own.st_dev || named.st_ino != own.st_ino)
            return fail(Errc::NotFound, path + " was replaced");
        TRY(held->check(::statvfs(path.c_str(), &space)));
        device_ = own.st_dev;
        if (file) ::posix_fadvise(file->fd, 0, 0, POSIX_FADV_DONTNEED);
        return Probe{file ? TRY(file->read(0, kCopiedBytes)).bytes.str() : "",
                     {space.f_blocks * space.f_frsize, space.f_bavail * space.f_frsize},
                     own.st_dev};
    });
}

Result<void> Folder::stamp(std::string text) {
    const FilePtr file = TRY(open(unfinished_path(), O_WRONLY | O_CREAT | O_TRUNC));
    return call([this, file, held = directory_, own = std::move(text)]() -> Result<void> {
        TRY(file->write({0, Bytes::copy(own)}));
        TRY(file->sync());
        TRY(file->check(::rename(file->path.c_str(), stamp_path().c_str())));
        return held->sync();
    });
}

Result<std::set<std::string>> Folder::names(bool of_parent) {
    const std::string listed = of_parent ? path + "/.." : path;
    return call([listed]() -> Result<std::set<std::string>> {
        std::set<std::string> all;
        std::error_code error;
        for (std::filesystem::directory_iterator next(listed, error), end; !error && next != end;
             next.increment(error))
            all.insert(next->path().filename());
        if (error) return failure_at(listed, error.value());
        return all;
    });
}

Result<uint64_t> Folder::size_of(uint64_t pack) {
    return call([name = path_of(pack)]() -> Result<uint64_t> {
        struct stat about{};
        if (::stat(name.c_str(), &about) != 0) return failure_at(name);
        return about.st_size;
    });
}

Result<uint64_t> Folder::fill(const FilePtr& copy, Folder& source, uint64_t pack,
                              const std::atomic<bool>& is_stopping, std::vector<Copied>& pieces) {
    const FilePtr from = TRY(of_source(source.open(source.path_of(pack), O_RDONLY)));
    port::DiskGate* const shared = gate();
    for (off_t end = 0; !is_stopping;) {
        const size_t most = shared ? std::min(shared->piece_bytes(), kCopiedBytes) : kCopiedBytes;
        const auto read = [from, end, most] { return from->read(end, most); };
        const File::Piece piece = TRY(of_source(source.call(read)));
        if (piece.bytes.empty()) return piece.offset;
        end = piece.offset + static_cast<off_t>(piece.bytes.size());
        pieces.push_back({piece.offset, piece.bytes.size(), crc32c(piece.bytes.view())});
        TRY(call([copy, piece, shared, end]() -> Result<void> {
            TRY(copy->write(piece));
            if (!shared) return copy->write_back(end - kUnwrittenBytes);
            Result<void> written;
            shared->pass(piece.bytes.size(), [&] { written = copy->write_back(end); });
            return written;
        }));
    }
    return fail(Errc::Cancelled, "engine: closing");
}

// Requires: the copy is synced, so that the kernel can forget its pages.
Result<void> Folder::read_back(const std::vector<Copied>& pieces,
                               const std::atomic<bool>& is_stopping) {
    const FilePtr copy = TRY(open(unfinished_path(), O_RDONLY));
    for (const Copied& piece : pieces) {
        if (is_stopping) return fail(Errc::Cancelled, "engine: closing");
        TRY(call([copy, piece, is_first = &piece == pieces.data()]() -> Result<void> {
            if (is_first) ::posix_fadvise(copy->fd, 0, 0, POSIX_FADV_DONTNEED);
            std::string bytes(piece.bytes, '\0');
            TRY(copy->check(::pread(copy->fd, bytes.data(), bytes.size(), piece.offset)));
            if (crc32c(bytes) == piece.checksum) return {};
            return fail(Errc::Io, copy->path + " does not read back as it was written");
        }));
    }
    return {};
}

Result<uint64_t> Folder::copy_from(Folder& source, uint64_t pack,
                                   const std::atomic<bool>& is_stopping) {
    const FilePtr copy = TRY(open(unfinished_path(), O_WRONLY | O_CREAT | O_TRUNC));
    std::vector<Copied> pieces;
    const uint64_t bytes = TRY(fill(copy, source, pack, is_stopping, pieces));
    TRY(call([copy, bytes]() -> Result<void> {
        TRY(copy->check(::ftruncate(copy->fd, static_cast<off_t>(bytes))));
        return copy->sync();
    }));
    TRY(read_back(pieces, is_stopping));
    return call([copy, bytes, held = directory_, name = path_of(pack)]() -> Result<uint64_t> {
        TRY(copy->check(::rename(copy->path.c_str(), name.c_str())));
        TRY(held->sync());
        return bytes;
    });
}

// A FUSE or network file system would otherwise answer from its cache.
Result<int64_t> Folder::modified_at(uint64_t pack) {
    return call([name = path_of(pack)]() -> Result<int64_t> {
        struct statx about{};
        if (::statx(AT_FDCWD, name.c_str(), AT_STATX_FORCE_SYNC, STATX_MTIME, &about) != 0)
            return failure_at(name);
        return about.stx_mtime.tv_sec;
    });
}

// A pool shows the files of its disks under other inodes and locks. So this file gets a random time
// of the past, which the other path must not show. A hole that is made meanwhile resets the time.
bool Folder::has_own_file(uint64_t pack, Folder& other) {
    constexpr int64_t kYear1985 = 473'385'600, kTimes = 1 << 28;
    const int64_t mark = kYear1985 + 2 * (std::random_device()() % kTimes);  // FAT has even seconds
    const Result<void> marked = call([name = path_of(pack), mark]() -> Result<void> {
        const timespec times[] = {{0, UTIME_OMIT}, {mark, 0}};
        if (::utimensat(AT_FDCWD, name.c_str(), times, 0) != 0) return failure_at(name);
        return {};
    });
    return marked && other.modified_at(pack).value_or(mark) != mark && modified_at(pack) == mark;
}

// A file that stays is found again by the next listing.
void Folder::remove_file(std::string name) {
    std::ignore = call([own = std::move(name), shared = gate()] {
        const auto unlink = [&own] { ::unlink(own.c_str()); };
        shared ? shared->remove(own, unlink) : unlink();
        return Result<void>();
    });
}

void Folder::remove(uint64_t pack) { remove_file(path_of(pack)); }

void Folder::remove_unfinished() {
    remove_file(unfinished_path());
    remove_file(path + "/" + std::string(kUnfinishedName));  // of earlier releases
}

void Folder::dissolve() {
    const auto left = names();
    if (!left || std::ranges::any_of(*left, [](const auto& name) { return pack_named(name) != 0; }))
        return;
    for (const std::string& name : *left)
        if (name.starts_with(kUnfinishedName)) remove_file(path + "/" + name);
    remove_file(stamp_path());
    std::ignore = call([held = directory_] { return held->check(::rmdir(held->path.c_str())); });
}

}  // namespace asterias::engine::packs
