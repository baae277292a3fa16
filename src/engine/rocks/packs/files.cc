#include <algorithm>
#include <charconv>
#include <fcntl.h>
#include <unistd.h>

#include "engine/rocks/packs/store_internal.h"
#include "engine/rocks/rocks_internal.h"
#include "port/disk_gate.h"

namespace asterias::engine::packs {
namespace {

using rocksdb::IOStatus;

// Shorter values are copied together, because each call of write() costs as much as such a copy.
constexpr size_t kGatheredBytes = size_t{256} * 1024;

}  // namespace

bool punch_hole(const std::string& path, uint64_t offset, uint64_t bytes) {
    const int file = ::open(path.c_str(), O_WRONLY | O_CLOEXEC);
    if (file < 0) return false;
    constexpr uint64_t kStep = port::DiskGate::kFreedBytes;
    int result = 0;
    for (uint64_t done = 0; done < bytes && result == 0; done += kStep)
        result = ::fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                             static_cast<off_t>(offset + done),
                             static_cast<off_t>(std::min(kStep, bytes - done)));
    ::close(file);
    return result == 0;
}

Files::Writer::~Writer() {
    if (file) file->Close({}, nullptr).PermitUncheckedError();
}

Files::Files(rocksdb::FileSystem& system, std::string directory, std::shared_ptr<Disk> disk,
             Punch punch, size_t readers_max)
    : system_(system),
      directory_(std::move(directory)),
      disk_(std::move(disk)),
      punch_(std::move(punch)),
      readers_max_(readers_max) {}

std::string Files::path_of(uint64_t pack) const {
    return directory_ + "/" + std::to_string(pack) + std::string(kPackSuffix);
}

Result<std::map<uint64_t, uint64_t>> Files::list() const {
    std::vector<std::string> names;
    IOStatus status = system_.GetChildren(directory_, {}, &names, nullptr);
    std::map<uint64_t, uint64_t> sizes;
    for (const std::string& name : names) {
        uint64_t pack = 0;
        std::from_chars(name.data(), name.data() + name.size(), pack);
        if (status.ok() && directory_ + "/" + name == path_of(pack))
            status = system_.GetFileSize(path_of(pack), {}, &sizes[pack], nullptr);
    }
    if (!status.ok()) return std::unexpected(to_error(status, "list of packs"));
    return sizes;
}

Result<Files::WriterPtr> Files::create(uint64_t pack) {
    auto writer = std::make_shared<Writer>();
    writer->pack = pack;
    const IOStatus status = system_.NewWritableFile(path_of(pack), {}, &writer->file, nullptr);
    if (!status.ok()) return std::unexpected(to_error(status, "new pack"));
    std::ignore = reader_of(pack);  // a shard cannot open the file itself
    const std::lock_guard lock(mutex_);
    has_new_names_ = true;
    return writer;
}

Result<void> Files::append(const WriterPtr& writer, std::span<const port::KeyValue> values) {
    const std::lock_guard appending(writer->mutex);
    IOStatus status;
    const auto write = [&](std::string_view bytes) {
        if (status.ok() && !bytes.empty()) status = writer->file->Append(slice(bytes), {}, nullptr);
        writer->size += bytes.size();
    };
    BytesBuilder gathered;
    for (const auto& [key, value] : values) {
        if (gathered.size() + value.size() > kGatheredBytes) {
            write(gathered.view());
            gathered.clear();
        }
        if (value.size() > kGatheredBytes / 2 && gathered.empty()) {
            write(value.view());
        } else {
            gathered.reserve(kGatheredBytes);
            gathered.append(value.view());
        }
    }
    write(gathered.view());
    if (!status.ok()) return std::unexpected(to_error(status, "write of a pack"));
    const std::lock_guard lock(mutex_);
    unsynced_.insert(writer);
    return {};
}

IOStatus Files::sync() {
    std::unique_lock lock(mutex_);
    const std::set<WriterPtr> writers = std::exchange(unsynced_, {});
    const bool has_new_names = std::exchange(has_new_names_, false);
    lock.unlock();
    IOStatus status;
    for (const WriterPtr& writer : writers) {
        const std::lock_guard syncing(writer->mutex);
        if (status.ok()) status = writer->file->Sync({}, nullptr);
    }
    if (!status.ok() || !has_new_names) return status;
    std::unique_ptr<rocksdb::FSDirectory> directory;
    status = system_.NewDirectory(directory_, {}, &directory, nullptr);
    return status.ok() ? directory->Fsync({}, nullptr) : status;
}

Result<Files::ReaderPtr> Files::reader_of(uint64_t pack) {
    std::unique_lock lock(mutex_);
    if (const auto open = readers_.find(pack); open != readers_.end()) {
        open->second.used = ++reads_;
        return open->second.file;
    }
    lock.unlock();
    std::unique_ptr<rocksdb::FSRandomAccessFile> opened;
    const IOStatus status = system_.NewRandomAccessFile(path_of(pack), {}, &opened, nullptr);
    if (status.IsPathNotFound())
        return fail(Errc::Corrupt, "engine: " + path_of(pack) + " is missing");
    if (!status.ok()) return std::unexpected(to_error(status, "read of a pack"));
    ReaderPtr file = std::move(opened);
    ReaderPtr closed;  // after the lock is released
    lock.lock();
    if (readers_.size() >= readers_max_) {
        const auto oldest =
            std::ranges::min_element(readers_, {}, [](const auto& one) { return one.second.used; });
        closed = std::move(oldest->second.file);
        readers_.erase(oldest);
    }
    readers_.try_emplace(pack, file, ++reads_);
    lock.unlock();
    return file;
}

Result<Bytes> Files::read(const Pointer& pointer, ByteRange part) {
    const Extent& extent = pointer.extent;
    part = part.within(extent.bytes);
    if (part.bytes == 0) return Bytes();
    if (extent.pack == kNoPack) return fail(Errc::Corrupt, "engine: a value was not fetched yet");
    const size_t from = part.offset / kBlockBytes * kBlockBytes;
    const size_t last_block = (part.offset + part.bytes - 1) / kBlockBytes;
    const size_t count = std::min<size_t>((last_block + 1) * kBlockBytes, extent.bytes) - from;
    const ReaderPtr file = TRY(reader_of(extent.pack));
    BytesBuilder blocks(count);
    char* const into = reinterpret_cast<char*>(blocks.extend(count));
    rocksdb::Slice got;
    const IOStatus status = file->Read(extent.offset + from, count, {}, &got, into, nullptr);
    if (!status.ok()) return std::unexpected(to_error(status, "read of a pack"));
    if (got.size() != count || !pointer.matches(from / kBlockBytes, blocks.view()))
        return fail(Errc::Corrupt, "engine: " + path_of(extent.pack) + " is damaged at offset " +
                                       std::to_string(extent.offset + from));
    return blocks.take().slice(part.offset - from, part.bytes).compact();
}

bool Files::punch(Extent extent) const {
    return !disk_->failed() && punch_(path_of(extent.pack), extent.offset, extent.bytes);
}

// A file that stays, or that a crash brings back, is found to be empty after the next start.
void Files::remove(uint64_t pack) {
    std::unique_lock lock(mutex_);
    auto closed = readers_.extract(pack);
    lock.unlock();
    closed = {};  // the blocks of an open file cannot be freed in steps
    system_.DeleteFile(path_of(pack), {}, nullptr).PermitUncheckedError();
}

}  // namespace asterias::engine::packs
