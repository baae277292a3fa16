#include <algorithm>
#include <fcntl.h>
#include <unistd.h>

#include "engine/rocks/packs/store_internal.h"
#include "engine/rocks/rocks_internal.h"
#include "engine/rocks/table_files_internal.h"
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
             Punch punch, size_t readers_max, port::DiskGate* gate)
    : places(std::move(directory), gate, readers_max),
      system_(system),
      disk_(std::move(disk)),
      punch_(std::move(punch)) {}

Result<std::map<uint64_t, uint64_t>> Files::list() {
    std::vector<std::string> names;
    IOStatus status = system_.GetChildren(places.home.path, {}, &names, nullptr);
    std::map<uint64_t, uint64_t> sizes;
    for (const std::string& name : names) {
        const uint64_t pack = pack_named(name);
        if (!status.ok() || pack == kNoPack) continue;
        status = system_.GetFileSize(path_of(pack), {}, &sizes[pack], nullptr);
        places.put(pack, places.home, sizes[pack]);
    }
    if (!status.ok()) return std::unexpected(to_error(status, "list of packs"));
    return sizes;
}

// The pack may move between the first two questions.
bool Files::is_unlinked(uint64_t pack) {
    return places.is_at_home(pack) &&
           system_.FileExists(places.home.path_of(pack), {}, nullptr).IsNotFound() &&
           places.is_at_home(pack);
}

Result<Files::WriterPtr> Files::create(uint64_t pack) {
    auto writer = std::make_shared<Writer>();
    writer->pack = pack;
    const IOStatus status =
        system_.NewWritableFile(places.home.path_of(pack), {}, &writer->file, nullptr);
    if (!status.ok()) return std::unexpected(to_error(status, "new pack"));
    places.put(pack, places.home, 0);
    std::ignore = reader_of(pack, places.find(pack));  // a shard cannot open the file itself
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
    status = system_.NewDirectory(places.home.path, {}, &directory, nullptr);
    return status.ok() ? directory->Fsync({}, nullptr) : status;
}

Result<Places::ReaderPtr> Files::reader_of(uint64_t pack, Places::Found found) {
    if (found.reader) return found.reader;
    if (NoWait::holds()) return std::unexpected(to_error(NoWait::refuse(), "read of a pack"));
    auto open = [&system = system_,
                 path = found.folder->path_of(pack)]() -> Result<Places::ReaderPtr> {
        std::unique_ptr<rocksdb::FSRandomAccessFile> opened;
        const IOStatus status = system.NewRandomAccessFile(path, {}, &opened, nullptr);
        if (status.IsPathNotFound()) return fail(Errc::Corrupt, "engine: " + path + " is missing");
        if (!status.ok()) return std::unexpected(to_error(status, "read of a pack"));
        return opened;
    };
    found.reader = TRY(found.folder->call(std::move(open)));
    places.keep_open(pack, found);
    return found.reader;
}

// The result is shorter if the file is.
Result<Bytes> Files::read_at(const Places::Found& found, Extent extent) {
    Places::ReaderPtr reader = TRY(reader_of(extent.pack, found));
    const auto read = [file = std::move(reader), extent]() -> Result<Bytes> {
        BytesBuilder blocks(extent.bytes);
        char* const into = reinterpret_cast<char*>(blocks.extend(extent.bytes));
        rocksdb::Slice got;
        const IOStatus status = file->Read(extent.offset, extent.bytes, {}, &got, into, nullptr);
        if (!status.ok()) return std::unexpected(to_error(status, "read of a pack"));
        return blocks.take().slice(0, got.size());
    };
    if (NoWait::holds() || found.folder == &places.home) return read();
    if (const NoWait cached; auto blocks = read()) return blocks;
    return found.folder->call(read);
}

Result<Bytes> Files::read(const Pointer& pointer, ByteRange part) {
    const Extent& extent = pointer.extent;
    part = part.within(extent.bytes);
    if (part.bytes == 0) return Bytes();
    if (extent.pack == kNoPack) return fail(Errc::Corrupt, "engine: a value was not fetched yet");
    const size_t from = part.offset / kBlockBytes * kBlockBytes;
    const size_t last_block = (part.offset + part.bytes - 1) / kBlockBytes;
    const size_t count = std::min<size_t>((last_block + 1) * kBlockBytes, extent.bytes) - from;
    for (;;) {
        const Places::Found found = places.find(extent.pack);
        auto blocks = read_at(found, {extent.pack, extent.offset + from, count});
        if (blocks && blocks->size() == count &&
            pointer.matches(from / kBlockBytes, blocks->view()))
            return blocks->slice(part.offset - from, part.bytes).compact();
        if (places.find(extent.pack).folder != found.folder) continue;  // the pack has moved
        if (!blocks) return blocks;
        return fail(Errc::Corrupt, "engine: " + path_of(extent.pack) + " is damaged at offset " +
                                       std::to_string(extent.offset + from));
    }
}

// A missing pack gets its holes when it is found again.
bool Files::punch(Extent extent) {
    if (disk_->failed()) return false;
    if (places.is_missing({extent.pack, extent.offset, 1})) return true;
    Folder& folder = *places.find(extent.pack).folder;
    const auto work = [punch = punch_, path = folder.path_of(extent.pack), extent] {
        return Result<bool>(punch(path, extent.offset, extent.bytes));
    };
    return folder.call(work).value_or(false);
}

// A file that stays, or that a crash brings back, is found to be empty after the next start.
void Files::remove(uint64_t pack) {
    if (places.drop(pack))
        system_.DeleteFile(places.home.path_of(pack), {}, nullptr).PermitUncheckedError();
}

}  // namespace asterias::engine::packs
