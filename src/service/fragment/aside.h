// service/fragment/aside.h: the freed and drained fragments of one disk, which are kept for a while
// so that a wrong verdict destroys nothing. They lie in batches, each with the folders of the disk.
// Threading: shard 0.
#pragma once

#include <map>

#include "port/shard.h"
#include "port/volume.h"
#include "service/fragment/names.h"

namespace asterias::fragment {

class Aside {
public:
    // The referenced objects outlive this one. `top` is the folder of the batches.
    Aside(port::Volume& volume, port::Clock& clock, std::string top)
        : volume_(volume), clock_(clock), top_(std::move(top)) {}

    // Finds the batches of an earlier process.
    port::Task<Result<>> open();
    // Moves these fragments of one folder below `from` into the present batch.
    port::Task<Result<>> put(std::string from, std::vector<Name> names, Duration keep);
    // Returns the fragment if it is here and sound.
    port::Task<std::optional<Bytes>> load(Name name);
    // Deletes or measures one folder, and returns false if there is nothing to do. With
    // `needs_room`, the oldest folder is deleted before its time.
    port::Task<Result<bool>> tend(Duration keep, bool needs_room);

    bool is_empty() const { return batches_.empty(); }
    // Leaves out the folders that tend() has not measured yet.
    uint64_t bytes() const;

private:
    struct Batch {
        Instant touched{};
        std::map<Folder, std::optional<uint64_t>> folders{};  // with their bytes
    };

    std::string path_of(uint64_t batch) const { return top_ + "/" + std::to_string(batch); }
    std::string path_of(uint64_t batch, Folder folder) const {
        return path_of(batch) + "/" + folder.text();
    }
    uint64_t wall_seconds() const;
    bool is_expired(uint64_t number, Duration keep) const;
    port::Task<Result<>> purge(uint64_t number);
    port::Task<Result<>> measure(uint64_t number, Folder folder);

    port::Volume& volume_;
    port::Clock& clock_;
    const std::string top_;
    std::map<uint64_t, Batch> batches_;  // by the second in which each began
};

}  // namespace asterias::fragment
