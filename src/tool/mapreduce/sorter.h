// tool/mapreduce/sorter.h: sorts lines: collects them in memory, writes them to the disk as sorted
// runs, and merges these.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "client/files/local_file.h"
#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

// Sorted lines on the disk, and their merge.
// Threading: one thread appends to a scratch file, and any thread may read what is flushed.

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

// Collects lines in a block of memory, and writes them as sorted runs.
// A line that was seen lately is only counted. So the few lines that mappers emit most, such as
// "the<TAB>1", are stored, sorted and written once for each spill.
// Threading: one thread.
class Sorter {
public:
    explicit Sorter(size_t memory_bytes);

    // Takes whole lines from the front of `lines`, and returns those that found no room. An empty
    // sorter takes at least one.
    std::string_view add(std::string_view lines);
    bool empty() const { return entries_ == 0; }
    // Writes one run for each partition, and becomes empty. A key has one partition.
    Result<std::vector<Run>> spill(Scratch& scratch, uint32_t partitions);

private:
    struct Entry {
        uint64_t prefix;  // the first bytes of the key, which decide most comparisons
        uint32_t offset, size, count, partition;
    };
    struct Recent {
        uint32_t hash = 0;
        uint32_t number = 0;  // of its entry, from 1
    };

    bool add_line(std::string_view line);
    void allocate(size_t bytes);
    char* text() const { return reinterpret_cast<char*>(block_.get()); }
    std::string_view line_of(const Entry& entry) const {
        return {text() + entry.offset, entry.size};
    }

    const size_t usual_bytes_;
    // Entries grow from its front, and their text from its end.
    std::unique_ptr<Entry[]> block_;
    size_t block_bytes_ = 0, entries_ = 0, text_begin_ = 0;
    std::vector<Recent> recent_;
};

}  // namespace asterias::mapreduce
