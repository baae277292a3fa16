// service/backup/shipper.h: copies the entries and the moments of all groups into segments.
// 1. A moment enters a segment after all its entries have entered that one or earlier ones. A
//    moment for which a group has no base is left out, and only counts for the progress.
// 2. The progress moves only over segments that are stored, without a hole.
// 3. The memory is bounded. While the store is away, the entries wait in the replicas' journals.
// 4. While no data changes, moments are stored less often, because stores charge for requests.
// Threading: shard 0.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "service/backup/shift.h"

namespace asterias::backup {

class Shipper {
public:
    // `shift` outlives this object.
    explicit Shipper(Shift& shift) : shift_(shift), uploads_(shift, shift.segment_trouble) {}

    // These three run side by side until the shift ends. Requires: it has begun.
    port::Task<> receive_moments();
    port::Task<> ship();
    port::Task<> record();

    // The number of the segment that takes the next entries.
    uint64_t open_segment() const { return shift_.progress.stored_through + sealed_.size() + 1; }
    // These have no WAL, and are empty until this shift has such a moment.
    const std::optional<stream::Moment>& newest_moment() const { return newest_; }
    const std::optional<stream::Moment>& stored_moment() const { return stored_; }
    // Makes the moment with this number leave without waiting for the next segment's time.
    void hurry(uint64_t moment) { hurried_ = moment; }

    // Returns why no newer moment is stored, as far as the shipper knows, or an empty text.
    std::string delay() const;
    std::string inexact_server() const;

private:
    // What a segment means for the progress, once it and all earlier ones are stored.
    struct Sealed {
        std::vector<stream::Position> positions;
        std::optional<stream::Moment> last_moment;
        int64_t time_ms = 0;
        Instant at;
        size_t bytes = 0;
        bool is_stored = false;
    };

    void take(stream::Moment moment);
    port::Task<> fill();
    port::Task<bool> reach(std::vector<stream::Position> targets);
    void add(GroupId group, Result<stream::Run> run);
    void note_outrun(const std::string& keyspace);
    void add_moments_through(uint64_t number);
    void add(stream::Moment moment);
    port::Task<> seal();
    void on_stored(uint64_t number);
    bool is_full() const { return open_bytes_ >= shift_.pace.segment_bytes; }

    Shift& shift_;
    Uploads uploads_;
    std::deque<stream::Moment> waiting_;  // for their entries
    size_t waiting_bytes_ = 0;
    std::optional<stream::Moment> newest_, stored_;
    Instant newest_at_{};
    uint64_t hurried_ = 0;
    std::map<GroupId, Instant> resting_until_;  // groups whose last read brought nothing
    std::string source_trouble_, outrun_;
    Instant outrun_until_{};
    Segment open_;
    std::optional<stream::Moment> open_moment_;  // the last one whose entries it completes
    size_t open_bytes_ = 0;
    bool has_changes_ = false;  // a restore of the open segment would differ from the last one
    uint64_t generation_ = 0;   // this and `wal_` are those of the last moment that was added
    std::vector<stream::WalPosition> wal_;
    int64_t time_ms_ = 0;        // for the name of the open segment
    std::deque<Sealed> sealed_;  // the segments after Progress::stored_through
    uint64_t unrecorded_bytes_ = 0;
    std::string inexact_server_;
    Instant inexact_since_{};
};

}  // namespace asterias::backup
