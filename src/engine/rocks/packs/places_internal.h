// engine/rocks/packs/places_internal.h: which folder has each pack, and which packs are missing.
// None of this is stored, because the listings of the folders tell it.
// 1. A pack has at most one place. Any other file with its number is surplus.
// 2. A descriptor stays open only while its file is the pack's place.
// Threading: any thread. No call waits for a disk.
#pragma once

#include <map>

#include <rocksdb/file_system.h>

#include "engine/rocks/packs/folder_internal.h"
#include "engine/rocks/packs/format.h"

namespace asterias::engine::packs {

class Places {
public:
    using ReaderPtr = std::shared_ptr<rocksdb::FSRandomAccessFile>;
    struct Found {
        Folder* folder;    // the home, if the pack has no place
        ReaderPtr reader;  // or null
    };

    // At most `readers_max` files stay open for reading.
    Places(std::string directory, port::DiskGate* gate, size_t readers_max)
        : home(std::move(directory), nullptr, gate), gate_(gate), readers_max_(readers_max) {}

    // The folder lives as long as this object.
    Folder& folder_at(const std::string& path);

    Found find(uint64_t pack);
    bool is_at_home(uint64_t pack) { return find(pack).folder == &home; }
    void keep_open(uint64_t pack, const Found& found);
    // Returns the lowest numbers of the folder's packs.
    std::vector<uint64_t> packs_in(Folder& folder, size_t count_max = SIZE_MAX);
    uint64_t bytes_in(Folder& folder);

    // Makes this file the place of the pack.
    void put(uint64_t pack, Folder& folder, uint64_t bytes);
    // The same if the pack has no place, or one that lacks values and is shorter.
    void offer(uint64_t pack, Folder& folder, uint64_t bytes);
    // Forgets a pack that has no live value. Returns true if the caller must delete it at home.
    bool drop(uint64_t pack);
    // Only the thread that puts packs into the folder may delete these, or else it could delete a
    // file that has become a place again. Each pack comes with its place, or null if it is dead.
    std::map<uint64_t, Folder*> take_surplus(Folder& folder);

    // Records that live values reach up to `bytes`, which no known file of the pack has.
    void miss(uint64_t pack, uint64_t bytes);
    // Those of the packs whose place is the folder become missing.
    void lose(Folder& folder, const std::vector<uint64_t>& packs);
    bool is_missing(const Extent& extent);
    std::vector<uint64_t> missing(size_t count_max);
    bool is_incomplete() { return !missing(1).empty(); }
    uint64_t losses() const { return losses_; }

    Folder home;

private:
    struct Content {
        std::map<uint64_t, uint64_t> sizes;  // by pack, as they were when it got this place
        uint64_t bytes = 0;
        std::set<uint64_t> surplus;
    };
    struct Reader {
        ReaderPtr file;
        uint64_t used = 0;
    };

    // These require the lock. A reader that they return is to be closed after its release.
    Folder* place_of(uint64_t pack) const;
    ReaderPtr take_out(uint64_t pack);
    ReaderPtr put_in(uint64_t pack, Folder& folder, uint64_t bytes);

    port::DiskGate* const gate_;
    const size_t readers_max_;
    std::atomic<uint64_t> losses_{0};

    std::mutex mutex_;
    std::map<Folder*, Content> contents_;
    std::map<uint64_t, uint64_t> missing_;  // the size that each of these packs should have
    std::map<uint64_t, Reader> readers_;
    uint64_t reads_ = 0;
    std::map<std::string, Folder> folders_;
};

}  // namespace asterias::engine::packs
