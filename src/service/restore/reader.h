// service/restore/reader.h: reads the scheduled backups of a store, and finds a requested moment in
// them.
#pragma once

#include <functional>

#include "base/time.h"
#include "core/restore/choice.h"
#include "port/object_store.h"

namespace asterias::restore {

// Reads the scheduled backups of a store.
// 1. A call that fails, or finds no file, is repeated after a rest.
// 2. Listings only add names, and the end of a timeline is listed until it shows nothing new.
// Errors: those of port::ObjectStore; Unsupported. Threading: one shard.

// Returns after the given time.
using Rest = std::function<port::Task<>(Duration)>;

// The store outlives the reader, and the reader its tasks.
class Reader {
public:
    Reader(port::ObjectStore& store, Rest rest) : store_(store), rest_(std::move(rest)) {}

    // Returns the timelines that have a finished backup, the oldest one first.
    port::Task<Result<std::vector<History>>> histories();
    // Lists all segments again, and returns whether there were new ones up to the number `through`.
    // The caller awaits the task, so `history` outlives it.
    port::Task<Result<bool>> list_again(History& history, uint64_t through);

    // The errors of these three name the file. A chunk must have the `bytes` that its backup lists.
    port::Task<Result<backup::Backup>> backup_of(backup::BackupName name);
    port::Task<Result<backup::Segment>> segment_of(backup::SegmentName name);
    port::Task<Result<std::vector<stream::Row>>> rows_of(std::string chunk_file, uint64_t bytes);

    void expect(std::vector<std::string> files) { store_.expect(std::move(files)); }
    port::Task<> rest(Duration time) { return rest_(time); }

private:
    template <typename T>
    port::Task<Result<T>> read(std::string file, Result<T> (*decode)(const Bytes&),
                               uint64_t bytes = 0);
    port::Task<Result<port::ObjectStore::Sizes>> list(std::string folder, bool may_be_empty);
    port::Task<Result<bool>> add_segments(History& history, std::string folder, uint64_t through);
    port::Task<Result<>> list_segments(History& history);
    port::Task<Result<>> read_oldest_backup(History& history);

    port::ObjectStore& store_;
    const Rest rest_;
};

// Finds the moment that a wish means, by reading a few segments.
// Threading: one shard.
struct Found {
    stream::Moment moment;
    backup::SegmentName segment;  // that has the moment
    stream::Lineage lineage;      // of that segment
};

// Adds to `notes` why a later moment was passed over. The caller awaits the task, so the references
// outlive it. Errors: those of the reader; NotFound; Conflict (there are only inexact moments).
port::Task<Result<Found>> find_moment(Reader& reader, const History& history, Wish wish,
                                      std::vector<std::string>& notes);

}  // namespace asterias::restore
