// tool/backup/backup_files.h: checks that each file of a backup has all its chunks there.
// Threading: one thread.
#pragma once

#include <map>

#include "core/store/items.h"
#include "tool/archive/manifest.h"

namespace asterias::app {

class FileInventory {
public:
    // Remembers what the items of a chunk of the backup say about files and their blobs.
    void note(std::string_view keyspace, const archive::Chunk& chunk,
              const std::vector<kv::Item>& items);
    // Requires: note() has seen all chunks of the backup.
    uint64_t count_broken(const archive::Manifest& manifest) const;

private:
    using Sizes = std::vector<std::pair<uint64_t, uint64_t>>;  // blobs with numbers of bytes
    struct Noted {
        std::vector<Sizes> files;
        Sizes present;
    };
    std::map<std::string, Noted> noted_;  // by the file of the backup's chunk
};

}  // namespace asterias::app
