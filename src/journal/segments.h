// journal/segments.h: the segment files that nobody writes records to yet: made ready ahead of
// need, from files that are no longer needed where there are any. A recycled file saves the
// zero-filling, which costs as much disk bandwidth as the journal itself.
//
// Sizes: the first three segments of an opening have the size of the largest file that the opening
// found, or Options::first_segment_bytes. Each further one is twice as large, up to segment_bytes.
// On a full disk a segment may be smaller than that, so that any freed file can be recycled.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "journal/journal.h"
#include "journal/recovery.h"
#include "port/disk.h"
#include "port/task.h"

namespace asterias::journal {

struct OpenSegment {
    uint64_t sequence = 0;
    uint64_t bytes = 0;
    std::unique_ptr<port::File> file;
};

class SpareSegments {
public:
    // `disk` outlives this.
    // `first`: the first number that prepare() will be asked for.
    SpareSegments(port::Disk& disk, Options options, ShardId shard, uint64_t life, uint64_t first)
        : disk_(disk), options_(std::move(options)), shard_(shard), life_(life), first_(first) {}

    void add(SegmentFile file) { spare_.push_back(file); }

    // Reports a file that the opening found. Requires: prepare() was not called yet.
    void found(const SegmentFile& file) { largest_found_ = std::max(largest_found_, file.bytes); }

    // The file for `sequence`: filled, with its header, name and header durable. Spare files of
    // another size go if there is no space otherwise. Errors: NoSpace (nothing is left behind
    // under that name: ask again), Io.
    port::Task<Result<OpenSegment>> prepare(uint64_t sequence);
    // The least size that the segment will have, for staging records before it is ready.
    uint64_t promise_bytes(uint64_t sequence);
    // Chooses whether new files are filled with zeros, which makes small syncs quicker.
    void set_zeroing(bool zeroes) { zeroes_ = zeroes; }
    // Deletes the spare files beyond Options::spare_segments_max. Deletions need not be durable: a
    // file that comes back is found to be spare again.
    port::Task<Result<void>> trim();
    bool surplus() const { return spare_.size() > options_.spare_segments_max; }
    std::string path(uint64_t sequence) const;

private:
    using Prepared = Result<std::unique_ptr<port::File>>;
    uint64_t planned_bytes(uint64_t sequence) const;
    // The size of the youngest spare file that can become this segment, or else the least size.
    uint64_t cheapest_bytes(uint64_t sequence) const;
    port::Task<Prepared> try_prepare(uint64_t sequence, uint64_t bytes);
    // Deletes a spare file of another size; false: there is none.
    port::Task<Result<bool>> drop_unfit();
    port::Task<Prepared> recycle(SegmentFile file, uint64_t sequence);
    port::Task<Prepared> create(uint64_t sequence);
    port::Task<Result<void>> finish(port::File& file, uint64_t sequence, bool sized);
    port::Task<Result<void>> clear_failed();

    port::Disk& disk_;
    const Options options_;
    const ShardId shard_;
    const uint64_t life_, first_;
    std::vector<SegmentFile> spare_;
    uint64_t largest_found_ = 0;
    bool zeroes_ = true;
    SegmentFile attempt_;                    // the number and size that try_prepare() got last
    std::map<uint64_t, uint64_t> promised_;  // bytes, by the number of a segment that is not ready
    uint64_t failed_ = 0;  // the file of this name could not be made ready and must go
};

}  // namespace asterias::journal
