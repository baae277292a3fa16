// tool/mapreduce/runs.h: sorted lines on the disk, and their merge.
// Threading: one thread appends to a scratch file, and any thread may read what is flushed.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "client/files/local_file.h"
#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

inline constexpr size_t kMergedAtOnceMost = 128;

// A line without its newline, and how often it occurs.
struct Record {
    std::string_view line;
    uint32_t count = 0;
};

// A file without a name, so it is gone however the process ends.
class Scratch {
public:
    // The file is made by the first flush.
    explicit Scratch(std::string folder) : folder_(std::move(folder)) {}

    Result<> append(Record record);
    Result<> flush();
    Result<> read(uint64_t offset, std::span<char> into) const;
    uint64_t size() const { return flushed_ + pending_.size(); }

private:
    std::string folder_;
    app::LocalFile file_;
    std::string pending_;
    uint64_t flushed_ = 0;
};

// Records in the order of comes_before(). The scratch file outlives it.
struct Run {
    const Scratch* scratch = nullptr;
    ByteRange range;
};

// All lines of the runs, in order. If they are more than `at_once`, some are merged into `spare`
// first, which outlives the source.
Result<Source> merge(std::vector<Run> runs, Scratch& spare, size_t at_once = kMergedAtOnceMost);

}  // namespace asterias::mapreduce
