// engine/rocks/packs/files_internal.h: the files of the packs, in the directory of the database.
// 1. sync() makes all completed appends durable, with the names of their files. It runs before
//    each record of the manifest, so no durable pointer leads to bytes that a crash can lose.
// 2. A failed write or sync fails the Disk, unless the write has only found no space.
// 3. A read returns the bytes that were written, or an error. It obeys NoWait.
// Threading: any thread. A Writer has one owner at a time.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <set>

#include <rocksdb/file_system.h>

#include "engine/rocks/disk_internal.h"
#include "engine/rocks/packs/format.h"

namespace asterias::engine::packs {

// Frees a range of a file, which then reads as zeros. Returns false if that was not possible.
using Punch = std::function<bool(const std::string& path, uint64_t offset, uint64_t bytes)>;
bool punch_hole(const std::string& path, uint64_t offset, uint64_t bytes);

class Files {
public:
    struct Writer {
        uint64_t pack = 0, size = 0;
        std::mutex mutex;  // a sync must not overlook the failure of an append beside it
        std::unique_ptr<rocksdb::FSWritableFile> file;
        ~Writer();
    };
    using WriterPtr = std::shared_ptr<Writer>;

    // `system` outlives this object. At most `readers_max` files stay open for reading.
    Files(rocksdb::FileSystem& system, std::string directory, std::shared_ptr<Disk> disk,
          Punch punch, size_t readers_max);

    Disk& disk() const { return *disk_; }
    std::string path_of(uint64_t pack) const;
    // Returns the size of each pack, by its number.
    Result<std::map<uint64_t, uint64_t>> list() const;

    Result<WriterPtr> create(uint64_t pack);
    // After an error, the writer takes nothing more.
    Result<void> append(const WriterPtr& writer, std::span<const port::KeyValue> values);
    rocksdb::IOStatus sync();

    // Errors: Corrupt, Io. Under a NoWait, any error may mean that the read would have waited.
    Result<Bytes> read(const Pointer& pointer, ByteRange part);

    bool punch(Extent extent) const;
    void remove(uint64_t pack);

private:
    using ReaderPtr = std::shared_ptr<rocksdb::FSRandomAccessFile>;
    struct Reader {
        ReaderPtr file;
        uint64_t used = 0;
    };

    Result<ReaderPtr> reader_of(uint64_t pack);

    rocksdb::FileSystem& system_;
    const std::string directory_;
    const std::shared_ptr<Disk> disk_;
    const Punch punch_;
    const size_t readers_max_;

    std::mutex mutex_;  // never held during a call of the file system
    std::set<WriterPtr> unsynced_;
    bool has_new_names_ = false;
    std::map<uint64_t, Reader> readers_;
    uint64_t reads_ = 0;
};

}  // namespace asterias::engine::packs
