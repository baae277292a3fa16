// core/backup/tracks.h: for each group, how far its entries are shipped, and which base they
// continue. Threading: one owner.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/backup/layout.h"
#include "core/backup/progress.h"
#include "core/catalogue/catalogue.h"
#include "core/store/evaluation.h"
#include "core/stream/types.h"

namespace asterias::backup {

// Finds the chunks that the next backup can reuse without reading them.
// 1. A chunk is untouched as long as no entry that was noted since its reading has a write in its
//    range. It then equals the rows of its group at the last noted entry.
// 2. Marking too much costs a read. Missing a mark would lose data.
// Threading: one owner.
class TrackedBase {
public:
    // `bits` is a result of bits(). If it does not fit the base, all chunks count as touched.
    explicit TrackedBase(Base base, std::string_view bits = {});

    const Base& base() const { return base_; }
    std::string bits() const;
    bool has_untouched() const { return untouched_ > 0; }

    void note(const kv::Write& write);

private:
    friend class Draft;

    // Requires: there is a chunk.
    size_t index_of(const Bytes& key) const;
    void append(Chunk chunk, bool is_touched);
    bool is_reusable(size_t i, uint64_t small_bytes) const;

    Base base_;
    std::vector<bool> touched_;
    size_t untouched_ = 0;
};

// A base that is being made, in the order of its keys, while its group goes on.
class Draft {
public:
    // Requires: the entries up to `from` were noted in the predecessor.
    Draft(GroupId group, LogIndex from, uint64_t first_segment);

    // Takes over the reusable chunks that come next in `predecessor`, which may be null. Returns
    // the range to read then, or nothing if the draft is complete. The caller must read it from a
    // replica that has applied all entries that were noted so far.
    // A chunk below `small_bytes` is read again with a touched neighbour, so that the two merge.
    std::optional<stream::KeyRange> next(const TrackedBase* predecessor, uint64_t small_bytes);
    // Adds the chunk that has the rows of that range before `until`, or all if `until` is empty.
    // `applied` is the highest index at which any of them was read.
    void add(Chunk chunk, Bytes until, LogIndex applied);
    void note(const kv::Write& write);

    bool is_complete() const { return is_complete_; }
    const TrackedBase& built() const { return built_; }

private:
    void advance(Bytes until);

    TrackedBase built_;
    Bytes cursor_;  // the chunks end here
    bool is_complete_ = false;
    std::optional<Bytes> lowest_;  // the lowest key from the cursor on that was noted since next()
};

struct Track {
    LogIndex start{};    // this shipper can complete no moment before this index
    LogIndex shipped{};  // the entries up to here are in segments, and are noted in the bases
    std::optional<LogIndex> stored{};  // the same for the segments that the store has
    uint64_t last_moment = 0;          // the number of the newest moment that has the group
    std::optional<TrackedBase> base{};
    std::shared_ptr<Draft> draft{};  // is shared with its builder, which notices a replacement

    // Errors: Corrupt, Unsupported (an entry cannot be read).
    Result<> note(const stream::Run& run);
    // Goes on after `index`, because the entries before it are gone.
    void skip_to(LogIndex index);
    // Returns the draft if it is complete and its entries are stored, or else the base, or null.
    const Base* best_base() const;
};

class Tracks {
public:
    Tracks() = default;
    // `backup` is the one that the record names, or null if there is none or if it is lost.
    Tracks(const Progress& progress, const Backup* backup);

    std::map<GroupId, Track>& all() { return tracks_; }
    Track* find(GroupId group);

    // Adds the groups that are new in the moment. The groups of the very first moment begin there.
    // A later one is followed from its first entry, so it needs no base.
    void follow(const stream::Moment& moment, uint64_t open_segment);
    // Returns true if each group has a base for the moment that needs no segment up to `lost`.
    bool can_restore(const stream::Moment& moment, uint64_t lost) const;
    // Returns true if the bases, or the drafts once they are stored, can restore the moment.
    bool may_restore(const stream::Moment& moment) const;

    std::vector<stream::Position> shipped() const;
    void note_stored(const std::vector<stream::Position>& positions);
    std::vector<GroupProgress> progress() const;

    // Returns the best base of each group that has stored entries.
    std::vector<Base> bases() const;
    // The drafts that are in this stored backup become the bases, and the others are dropped.
    void adopt(const Backup& backup);

private:
    std::map<GroupId, Track> tracks_;
};

// Tells changes of data from the entries that an idle cluster keeps writing. The answer only
// decides how soon a segment is stored. Threading: pure functions.

// Returns false for heartbeats, for keyspaces that no restore brings back, and for `system`, whose
// other changes show in the generation of a moment.
bool changes_data(const catalogue::Catalogue& catalogue, const stream::Run& run);

}  // namespace asterias::backup
