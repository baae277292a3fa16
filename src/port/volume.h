// port/volume.h: a directory of small files that are written once, on a disk that may fail alone.
// 1. Paths are relative to that directory. Errors are those of port/disk.h, and end no process.
// 2. A hanging disk delays only the tasks of its own volume, which end with Errc::Timeout. Such a
//    task may still take effect, but before any task that begins later and succeeds.
// Threading: as for its port::Disk. The volume outlives its tasks.
#pragma once

#include "port/disk.h"

namespace asterias::port {

// The mount points above a directory. They are absolute paths, or empty if they are not known.
struct Mount {
    std::string present{};   // of the file system that has the directory now
    std::string intended{};  // the nearest one that the machine's table of file systems lists
};

class Volume {
public:
    // A crash during store() may leave a file with this suffix.
    static constexpr std::string_view kUnfinished = ".part";

    virtual ~Volume() = default;
    // Creates the folder durably, unless it exists. Requires: its parent exists.
    virtual Task<Result<>> make_folder(std::string path) = 0;
    // Creates or replaces a file, atomically and durably. Zeros may follow the content. Requires:
    // no other store() of that path is under way.
    virtual Task<Result<>> store(std::string path, Bytes content) = 0;
    // Like store(), with half the syncs, but a crash may leave a part of the content under the
    // path. Requires: the file does not exist.
    virtual Task<Result<>> create(std::string path, Bytes content) = 0;
    // Returns up to that many first bytes of a file.
    virtual Task<Result<Bytes>> load(std::string path, size_t bytes) = 0;
    // Returns the size of each file, 0 if it may not be read, or nullopt if it does not exist.
    using Sizes = std::vector<std::optional<uint64_t>>;
    virtual Task<Result<Sizes>> find(std::vector<std::string> paths) = 0;
    virtual Task<Result<std::vector<std::string>>> list(std::string folder) = 0;
    // Also removes empty folders. A missing file is no error. A crash may bring the files back.
    virtual Task<Result<>> remove(std::vector<std::string> paths) = 0;
    // Moves files of one folder into another, which exists. Otherwise it is like remove().
    virtual Task<Result<>> move(std::string from, std::vector<std::string> files,
                                std::string to) = 0;
    virtual Task<Result<Space>> space() = 0;
    virtual Task<Result<Mount>> mount() = 0;
};

}  // namespace asterias::port
