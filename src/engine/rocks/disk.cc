#include <cstring>
#include <fcntl.h>
#include <unistd.h>

#include <rocksdb/file_system.h>

#include "base/mutant.h"
#include "engine/rocks/disk_internal.h"
#include "engine/rocks/manifest_guard.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;
using rocksdb::Status;

using DiskPtr = std::shared_ptr<Disk>;

constexpr std::string_view kNoSpaceMark = "disk full";
constexpr std::string_view kQuotaMark = "Disk quota exceeded";  // glibc's words for EDQUOT

// RocksDB must take a full disk, where nobody waits, for an error like any other: its own recovery
// from NoSpace leaves ErrorHandler::is_db_stopped_ set, after which waiting flushes answer OK
// without waiting and ingestions use file number 0. And it must retry nothing.
IOStatus final_error(IOStatus status) {
    if (status.IsNoSpace()) status = IOStatus::IOError(slice(kNoSpaceMark), status.ToString());
    status.SetRetryable(false);
    return status;
}

enum class FileKind : unsigned char { Table, Pack, Manifest, Other };

FileKind kind_of(const std::string& name) {
    if (name.ends_with(".sst")) return FileKind::Table;
    if (name.ends_with(kPackSuffix)) return FileKind::Pack;
    return name.find("/MANIFEST-") != std::string::npos ? FileKind::Manifest : FileKind::Other;
}

IOStatus refused() { return IOStatus::IOError("the disk has failed before"); }

// RocksDB knows of ENOSPC; of a quota that is used up it keeps nothing but the words.
IOStatus with_quota(IOStatus status) {
    const bool quota =
        status.IsIOError() && status.getState() &&
        std::string_view(status.getState()).find(kQuotaMark) != std::string_view::npos;
    return quota ? IOStatus::NoSpace(status.ToString()) : status;
}

// What is done where there is no space. All but Fail is for calls that can be made again.
enum class Lack : unsigned char {
    Fail,
    DropBallast,  // and fail if that does not help
    Wait,         // if the ballast does not help
    GiveUp,       // a compaction
};

// RocksDB deletes what the compaction has written, and lets its inputs be.
IOStatus given_up(Disk& disk) {
    disk.give_up_compaction();
    return rocksdb::status_to_io_status(Status::CompactionTooLarge());
}

template <typename Attempt>
IOStatus change(Disk& disk, Lack lack, Attempt attempt) {
    if (disk.failed()) return refused();
    IOStatus status = with_quota(attempt());
    if (status.IsNoSpace() && lack == Lack::GiveUp) return given_up(disk);
    if (status.IsNoSpace() && lack != Lack::Fail && disk.ballast().drop())
        status = with_quota(attempt());
    if (status.IsNoSpace() && lack == Lack::Wait && disk.is_open()) {
        Disk::Wait waiting(disk);
        while (status.IsNoSpace() && waiting.again())
            status = with_quota(attempt());
    }
    return status.ok() || status.IsNotSupported() ? status : final_error(std::move(status));
}

class DiskFile final : public rocksdb::FSWritableFileOwnerWrapper {
public:
    using Base = FSWritableFileOwnerWrapper;
    using IO = const IOOptions&;
    using Debug = IODebugContext*;
    using Check = const rocksdb::DataVerificationInfo&;

    // `fresh`: empty when opened.
    DiskFile(std::unique_ptr<rocksdb::FSWritableFile> file, DiskPtr disk, FileKind kind, Lack lack,
             bool fresh)
        : Base(std::move(file)), disk_(std::move(disk)), kind_(kind), lack_(lack), fresh_(fresh) {}

    // With its position, because an attempt that finds no space may have written some of it.
    IOStatus Append(const Slice& data, IO io, Debug debug) override {
        if (!fresh_) return changed([&] { return Base::Append(data, io, debug); });
        return appended(data, [&] { return Base::PositionedAppend(data, size_, io, debug); });
    }
    IOStatus Append(const Slice& data, IO io, Check check, Debug debug) override {
        if (!fresh_) return changed([&] { return Base::Append(data, io, check, debug); });
        return appended(data,
                        [&] { return Base::PositionedAppend(data, size_, io, check, debug); });
    }
    // RocksDB uses these with direct IO only, and we do not.
    IOStatus PositionedAppend(const Slice&, uint64_t, IO, Debug) override {
        return IOStatus::NotSupported("direct IO");
    }
    IOStatus PositionedAppend(const Slice&, uint64_t, IO, Check, Debug) override {
        return IOStatus::NotSupported("direct IO");
    }
    IOStatus Truncate(uint64_t size, IO io, Debug debug) override {
        return changed([&] { return Base::Truncate(size, io, debug); });
    }
    IOStatus Close(IO io, Debug debug) override {
        auto status = Base::Close(io, debug);  // also when nothing may be changed any more
        if (status.ok()) return status;
        return changed([&] { return status; });
    }
    IOStatus Flush(IO io, Debug debug) override {
        return changed([&] { return Base::Flush(io, debug); });
    }
    IOStatus Sync(IO io, Debug debug) override {
        return changed([&] { return Base::Sync(io, debug); });
    }
    IOStatus Fsync(IO io, Debug debug) override {
        return changed([&] { return Base::Fsync(io, debug); });
    }
    IOStatus RangeSync(uint64_t at, uint64_t count, IO io, Debug debug) override {
        return changed([&] { return Base::RangeSync(at, count, io, debug); });
    }

private:
    // Any error of a manifest is final before RocksDB hears of it. A failed sync is not tried
    // again, even for lack of space: what it should have written may be gone from the cache. What a
    // compaction has written goes whole.
    template <typename Attempt>
    IOStatus changed(Attempt attempt) {
        auto status = told(change(*disk_, lack_ == Lack::GiveUp ? lack_ : Lack::Fail, attempt));
        if (!status.ok() && kind_ == FileKind::Pack) disk_->fail();
        return status;
    }
    template <typename Attempt>
    IOStatus appended(const Slice& data, Attempt attempt) {
        if (lack_ == Lack::GiveUp && size_ + data.size() > looked_at_ + kLookBytes) {
            looked_at_ = size_ + data.size();
            if (!disk_->has_room_to_compact(kLookBytes)) return given_up(*disk_);
        }
        if (kind_ == FileKind::Manifest && disk_->before_manifest &&
            !MUTANT(engine_manifest_before_pack_sync))
            if (auto synced = told(disk_->before_manifest()); !synced.ok()) return synced;
        auto status = told(change(*disk_, lack_, attempt));
        if (status.ok()) size_ += data.size();
        if (!status.ok() && kind_ == FileKind::Pack && !is_no_space(status)) disk_->fail();
        return status;
    }
    IOStatus told(IOStatus status) const {
        if (!status.ok() && !status.IsNotSupported() && kind_ == FileKind::Manifest) disk_->fail();
        return status;
    }

    static constexpr uint64_t kLookBytes = 1024 * 1024;  // that a compaction writes between looks

    const DiskPtr disk_;
    const FileKind kind_;
    const Lack lack_;
    const bool fresh_;
    uint64_t size_ = 0, looked_at_ = 0;
};

class DiskDirectory final : public rocksdb::FSDirectoryWrapper {
public:
    DiskDirectory(std::unique_ptr<rocksdb::FSDirectory> directory, DiskPtr disk)
        : FSDirectoryWrapper(std::move(directory)), disk_(std::move(disk)) {}
    IOStatus Fsync(const IOOptions& io, IODebugContext* debug) override {
        return change(*disk_, Lack::Fail, [&] { return FSDirectoryWrapper::Fsync(io, debug); });
    }
    IOStatus FsyncWithDirOptions(const IOOptions& io, IODebugContext* debug,
                                 const rocksdb::DirFsyncOptions& how) override {
        return change(*disk_, Lack::Fail,
                      [&] { return FSDirectoryWrapper::FsyncWithDirOptions(io, debug, how); });
    }

private:
    const DiskPtr disk_;
};

class DiskFs final : public rocksdb::FileSystemWrapper {
public:
    using Base = FileSystemWrapper;
    using IO = const IOOptions&;
    using Debug = IODebugContext*;
    using WritablePtr = std::unique_ptr<rocksdb::FSWritableFile>;

    DiskFs(const std::shared_ptr<rocksdb::FileSystem>& target, DiskPtr disk)
        : Base(target), disk_(std::move(disk)) {}
    const char* Name() const override { return "DiskFs"; }

    IOStatus NewWritableFile(const std::string& name, const FileOptions& options, WritablePtr* file,
                             Debug debug) override {
        const FileKind kind = kind_of(name);
        const Lack lack = lack_for(name, kind);
        if (lack == Lack::GiveUp && !disk_->has_room_to_compact(0)) return given_up(*disk_);
        auto status =
            change(*disk_, lack, [&] { return Base::NewWritableFile(name, options, file, debug); });
        if (!status.ok() && kind == FileKind::Manifest) disk_->fail();
        if (status.ok())
            *file = std::make_unique<DiskFile>(std::move(*file), disk_, kind, lack, true);
        return status;
    }
    IOStatus ReopenWritableFile(const std::string& name, const FileOptions& options,
                                WritablePtr* file, Debug debug) override {
        // An ingestion would sync each table once more, while writers wait.
        if (kind_of(name) == FileKind::Table)
            return IOStatus::NotSupported("tables are synced when they are finished");
        auto status = change(*disk_, Lack::DropBallast,
                             [&] { return Base::ReopenWritableFile(name, options, file, debug); });
        if (status.ok())
            *file = std::make_unique<DiskFile>(std::move(*file), disk_, kind_of(name), Lack::Fail,
                                               false);
        return status;
    }
    IOStatus ReuseWritableFile(const std::string&, const std::string&, const FileOptions&,
                               WritablePtr*, Debug) override {
        return IOStatus::NotSupported("files are reused for write-ahead logs only");
    }
    IOStatus NewRandomAccessFile(const std::string& name, const FileOptions& options,
                                 std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                 Debug debug) override {
        auto status = Base::NewRandomAccessFile(name, options, file, debug);
        if (!status.ok() || kind_of(name) != FileKind::Table) return status;
        uint64_t size = 0;
        status = Base::GetFileSize(name, options.io_options, &size, debug);
        if (status.ok()) status = check_table(**file, size, name);
        if (!status.ok()) file->reset();
        return status;
    }
    IOStatus NewSequentialFile(const std::string& name, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSSequentialFile>* file,
                               Debug debug) override {
        auto status = Base::NewSequentialFile(name, options, file, debug);
        if (status.ok() && kind_of(name) == FileKind::Manifest)
            *file = guard_manifest(std::move(*file));
        return status;
    }
    IOStatus NewDirectory(const std::string& name, IO io,
                          std::unique_ptr<rocksdb::FSDirectory>* directory, Debug debug) override {
        auto status = Base::NewDirectory(name, io, directory, debug);
        if (status.ok()) *directory = std::make_unique<DiskDirectory>(std::move(*directory), disk_);
        return status;
    }
    IOStatus RenameFile(const std::string& from, const std::string& to, IO io,
                        Debug debug) override {
        return change(*disk_, Lack::DropBallast,
                      [&] { return Base::RenameFile(from, to, io, debug); });
    }
    IOStatus LinkFile(const std::string& from, const std::string& to, IO io, Debug debug) override {
        return change(*disk_, Lack::DropBallast,
                      [&] { return Base::LinkFile(from, to, io, debug); });
    }
    // A manifest whose sync failed may yet survive, and then the tables that it names must.
    IOStatus DeleteFile(const std::string& name, IO io, Debug debug) override {
        return change(*disk_, Lack::Fail, [&] { return Base::DeleteFile(name, io, debug); });
    }

    IOStatus GetFreeSpace(const std::string& directory, IO io, uint64_t* bytes,
                          Debug debug) override {
        const auto available = disk_->available();
        if (!available) return Base::GetFreeSpace(directory, io, bytes, debug);
        *bytes = *available;
        return IOStatus::OK();
    }

private:
    Lack lack_for(const std::string& name, FileKind kind) const {
        if (kind == FileKind::Table && disk_->is_compaction(name)) return Lack::GiveUp;
        if (kind == FileKind::Pack) return Lack::Fail;
        if (kind != FileKind::Other) return Lack::Wait;
        return name.ends_with(kInstallSuffix) ? Lack::Fail : Lack::DropBallast;
    }

    const DiskPtr disk_;
};

class DiskEnv final : public rocksdb::EnvWrapper {
public:
    DiskEnv(rocksdb::Env* base, DiskPtr disk) : EnvWrapper(base) {
        file_system_ = std::make_shared<DiskFs>(base->GetFileSystem(), std::move(disk));
        system_clock_ = base->GetSystemClock();
    }
};

constexpr uint64_t kFooterBytes = 53;      // of format versions 1 to 5
constexpr uint64_t kMetaBytesMax = 65536;  // far more than tables have; else RocksDB may judge

struct Handle {
    uint64_t offset = 0, size = 0;  // of a block without its trailer
};

bool take_varint(std::string_view& from, uint64_t& value) {
    value = 0;
    for (unsigned shift = 0; shift < 64 && !from.empty(); shift += 7) {
        const auto byte = static_cast<uint8_t>(from.front());
        from.remove_prefix(1);
        value |= uint64_t{byte & 0x7fu} << shift;
        if (byte < 0x80) return true;
    }
    return false;
}

bool take_handle(std::string_view from, Handle& handle) {
    return take_varint(from, handle.offset) && take_varint(from, handle.size);
}

struct Reader {
    const rocksdb::FSRandomAccessFile& file;
    uint64_t size;

    // False: there is no such place, or it cannot be read.
    bool read(uint64_t offset, uint64_t count, std::string& out) const {
        if (offset > size || count > size - offset || count > kMetaBytesMax) return false;
        out.resize(count);
        Slice got;
        const auto status =
            file.Read(offset, count, rocksdb::IOOptions(), &got, out.data(), nullptr);
        if (!status.ok() || got.size() != count) return false;
        if (got.data() != out.data()) out.assign(got.data(), got.size());
        return true;
    }
    // The restart count at a block's end says that it has no hash index.
    bool plain(const Handle& block) const {
        std::string end;
        if (block.size < 4 || !read(block.offset + block.size - 1, 1, end)) return true;
        return (static_cast<uint8_t>(end[0]) & 0x80) == 0;
    }
};

}  // namespace

void Bell::ring() {
    std::lock_guard lock(mutex_);
    rung_ = true;
    changed_.notify_all();
}

void Bell::stop() {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    changed_.notify_all();
}

bool Bell::wait(std::optional<Duration> most) {
    std::unique_lock lock(mutex_);
    const auto told = [this] { return rung_ || stopped_; };
    if (most)
        changed_.wait_for(lock, *most, told);
    else
        changed_.wait(lock, told);
    rung_ = false;
    return !stopped_;
}

bool Bell::rest(Duration time) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, time, [this] { return stopped_; });
    return !stopped_;
}

bool Ballast::drop() const { return bytes > 0 && ::unlink(path.c_str()) == 0; }

void Ballast::make() const {
    if (bytes == 0) return;
    const int file = ::open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    if (file < 0) return;  // it is there, or there is no space for its name
    const bool made = ::posix_fallocate(file, 0, static_cast<off_t>(bytes)) == 0;
    ::close(file);
    if (!made) ::unlink(path.c_str());
}

void Disk::expect_compaction(std::string name) {
    std::lock_guard lock(mutex_);
    compactions_.insert(std::move(name));
}

bool Disk::is_compaction(const std::string& name) {
    std::lock_guard lock(mutex_);
    return compactions_.erase(name) > 0;
}

bool Disk::has_room_beside_flushes(uint64_t bytes) const {
    const auto left = available();
    return !left || *left >= space_.flushes_bytes + bytes;
}

bool Disk::has_room_to_compact(uint64_t bytes) const {
    if (!has_small_flushes_ && !is_pressed_) return has_room_beside_flushes(bytes);
    constexpr uint64_t kDeletionsPart = 8;  // of what flushes usually need
    const uint64_t left = has_small_flushes_ ? 0 : space_.flushes_bytes / kDeletionsPart;
    return available().value_or(UINT64_MAX) > bytes + left;
}

void Disk::give_up_compaction() {
    if (has_small_flushes_) ballast().drop();
    gave_up_ = true;
    bell.ring();
    tell();
}

void Disk::press() {
    is_pressed_ = true;
    ballast().drop();
}

void Disk::relax() {
    is_pressed_ = false;
    if (!full()) ballast().make();
}

void Disk::close() {
    notify([this] { closing_ = true; });
}

bool Disk::wait_unless_full(const std::function<bool()>& done) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return done() || full(); });
    return done();
}

void Disk::notify(const std::function<void()>& change) {
    {
        std::lock_guard lock(mutex_);
        change();
        changed_.notify_all();
    }
    tell();
}

Disk::Wait::Wait(Disk& disk) : disk_(disk) {
    disk_.notify([this] {
        if (disk_.waiting_++ == 0 && disk_.log_)
            disk_.log_->error("disk full: writes are refused until there is space");
    });
}

Disk::Wait::~Wait() {
    disk_.notify([this] {
        if (--disk_.waiting_ == 0 && disk_.log_ && !disk_.closing_)
            disk_.log_->warn("the disk has space again");
    });
}

bool Disk::Wait::again() {
    std::unique_lock lock(disk_.mutex_);
    disk_.changed_.wait_for(lock, disk_.retry_, [this] { return disk_.closing_; });
    return !disk_.closing_ && !disk_.failed();
}

std::unique_ptr<rocksdb::Env> make_disk_env(rocksdb::Env* base, std::shared_ptr<Disk> disk) {
    return std::make_unique<DiskEnv>(base, std::move(disk));
}

bool is_no_space(const rocksdb::Status& status) {
    return status.IsNoSpace() ||
           (status.IsIOError() && status.getState() &&
            std::string_view(status.getState()).find(kNoSpaceMark) != std::string_view::npos);
}

IOStatus check_table(const rocksdb::FSRandomAccessFile& file, uint64_t size,
                     const std::string& name) {
    const Reader reader{file, size};
    std::string text;
    if (size < kFooterBytes || !reader.read(size - kFooterBytes, kFooterBytes, text))
        return IOStatus::OK();
    Handle index_of_meta, properties;
    if (!take_handle(std::string_view(text).substr(1), index_of_meta)) return IOStatus::OK();
    if (!reader.plain(index_of_meta)) return IOStatus::Corruption("index of meta blocks", name);
    if (!reader.read(index_of_meta.offset, index_of_meta.size, text)) return IOStatus::OK();
    constexpr std::string_view kProperties = "rocksdb.properties";
    const size_t at = text.find(kProperties);
    if (at == std::string::npos ||
        !take_handle(std::string_view(text).substr(at + kProperties.size()), properties))
        return IOStatus::OK();
    if (!reader.plain(properties)) return IOStatus::Corruption("table properties", name);
    return IOStatus::OK();
}

}  // namespace asterias::engine
