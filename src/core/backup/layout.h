// core/backup/layout.h: the names and contents of the files that a cluster writes to its store
// (docs/internals/formats/scheduled-backups.md).
//
//   stream/backups/TIMELINE-BACKUP                        a Backup
//   stream/TIMELINE/chunks/BACKUP/NUMBER                  rows of one group
//   stream/TIMELINE/segments/FOLDER/NUMBER-SHIFT-TIME     a Segment
//
// 1. A moment is restorable if, for each of its groups, a base has `through` at or before the
//    moment's index, and segments have all entries between the base's `from` and that index.
// 2. A group that began after a backup has no base in it. Its runs begin after the index 0, in
//    segments from Backup::first_segment on, and it is empty before them.
// 3. A segment has a moment only if it and segments with lower numbers have all entries of that
//    moment that were ever shipped.
// 4. Each shipper continues the numbers from the recorded progress, so several files may have one
//    number, and their runs may overlap. A reader takes those of its own history (layout.h).
// 5. Several segments are uploaded at once, so a sudden end may leave holes, and torn files, among
//    the last ones. A missing number is a loss only if a Segment::stored_through has reached it.
// Threading: values.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "core/stream/lineage.h"
#include "core/stream/types.h"
#include "wire/members.h"

namespace asterias::backup {

// The rows of a group with from <= key < to, at some index between Base::from and Base::through.
struct Chunk {
    Bytes from{};         // the next chunk's `from` ends the range; the first one's is empty
    uint64_t backup = 0;  // the backup that uploaded the file
    uint64_t number = 0;  // of the file within that backup
    uint64_t bytes = 0;   // of the file's content, or 0 if the range has no row and no file
    bool operator==(const Chunk&) const = default;
    WIRE_FIELDS(from, backup, number, bytes)
};

// The records of one group. Replaying the entries after `from` makes them right from `through` on.
struct Base {
    GroupId group{};
    LogIndex from{}, through{};
    uint64_t first_segment = 0;  // this one and later ones have all entries after `from`
    std::vector<Chunk> chunks{};
    bool operator==(const Base&) const = default;
    WIRE_FIELDS(group, from, through, first_segment, chunks)
};

// The history of one cluster in one store. A recovery or a promotion begins another one, and so
// do a schedule that is switched on again and a start from a copy of the disks.
struct Timeline {
    uint64_t id = 0;      // random
    uint64_t parent = 0;  // the timeline that this cluster wrote before, or 0
    ClusterId cluster{};
    int64_t began_ms = 0;
    stream::Timeline source{};  // that of its moments
    bool operator==(const Timeline&) const = default;
    WIRE_FIELDS(id, parent, cluster, began_ms, source)
};

// The newest base of each group. A full backup has renewed all of them. Any other backup follows a
// gap or a change of the identity, and repeats the bases that were still good.
struct Backup {
    Timeline timeline{};
    uint64_t id = 0;  // rises within the timeline
    bool is_full = false;
    int64_t began_ms = 0;
    int64_t finished_ms = 0;  // the label of a stored moment that it can restore
    // The lowest segment that a restore from this backup reads.
    uint64_t first_segment = 0;
    Bytes identity{};           // what a restore needs beyond the records, such as the CA's key
    std::vector<Base> bases{};  // ascending by group
    stream::Lineage lineage{};  // follows the other members in the file, unless it is empty
    bool operator==(const Backup&) const = default;
    WIRE_FIELDS(timeline, id, is_full, began_ms, finished_ms, first_segment, identity, bases)

    const Base* base_of(GroupId group) const;
};

struct SegmentName {
    uint64_t timeline = 0;
    uint64_t number = 0;  // counts from 1
    uint64_t shift = 0;   // rises with each start of a shipper
    // The label of its last moment. A segment without a moment repeats that of the one before it.
    int64_t time_ms = 0;
    auto operator<=>(const SegmentName&) const = default;
    WIRE_FIELDS(timeline, number, shift, time_ms)
};

struct Segment {
    SegmentName name{};
    uint64_t stored_through = 0;  // all numbers up to this one were stored when it was made
    std::vector<stream::Moment> moments{};
    std::vector<stream::Run> runs{};  // those of one group are in the order of its log
    stream::Lineage lineage{};        // as in Backup; its newest stamp covers this segment
    WIRE_FIELDS(name, stored_through, moments, runs)
};

struct BackupName {
    uint64_t timeline = 0, id = 0;
    auto operator<=>(const BackupName&) const = default;
};

inline constexpr std::string_view kBackupsFolder = "stream/backups";
inline constexpr uint64_t kSegmentsOfFolder = 4096;
// While no data changes, a segment has the moments of so long a time.
inline constexpr int64_t kIdleSegmentMs = 20'000;

// Returns the 16 hexadecimal digits by which names and operators know a timeline.
std::string text_of_timeline(uint64_t timeline);
std::string timeline_folder(uint64_t timeline);
std::string chunks_folder(uint64_t timeline);
std::string segments_folder(uint64_t timeline);
// Returns the folder below segments_folder() that has the segment with this number.
std::string folder_of_segment(uint64_t timeline, uint64_t number);

std::string file_of(const BackupName& backup);
std::string file_of(const SegmentName& segment);
std::string file_of(uint64_t timeline, const Chunk& chunk);

// These take a full name, and return nothing for any other file, such as an unfinished upload.
std::optional<BackupName> backup_named(std::string_view file);
std::optional<SegmentName> segment_named(std::string_view file);
// Only Chunk::backup and Chunk::number are set.
std::optional<Chunk> chunk_named(std::string_view file);

Bytes encode(const Backup& backup);
Bytes encode(const Segment& segment);
// Requires: the rows are in ascending order.
Bytes encode_rows(const std::vector<stream::Row>& rows);
// The results have slices of `bytes`. Errors: Corrupt, Unsupported.
Result<Backup> decode_backup(const Bytes& bytes);
Result<Segment> decode_segment(const Bytes& bytes);
Result<std::vector<stream::Row>> decode_rows(const Bytes& bytes);

// These estimate what a part adds to a segment.
size_t bytes_of(const stream::Moment& moment);
size_t bytes_of(const stream::Run& run);

// Tells the files of one history from those of a cluster that began as a copy of the same disks.
// The stamp of a segment is its shift and its number.
// Threading: pure functions.

// Returns a higher shift than `before`, which a copy of the cluster would not choose.
uint64_t drawn_shift_after(uint64_t before, uint64_t random);
// Before the level Histories, shifts only count, and their files have no lineage.
bool is_drawn(uint64_t shift);
// The chunks of a shift have numbers above this one, so two copies never write the same file.
uint64_t chunk_numbers_of(uint64_t shift);

// Returns true if one lineage continues the other, or if one of them is empty.
bool is_one_history(const stream::Lineage& a, const stream::Lineage& b);
// Returns true if a cluster with this lineage cannot have written all these segments.
bool has_foreign(const stream::Lineage& own, const std::set<SegmentName>& segments);

// True if the store has answered, but lacks the file or has a damaged one.
inline bool is_loss(const Error& error) {
    return error.code == Errc::NotFound || error.code == Errc::Corrupt;
}

}  // namespace asterias::backup
