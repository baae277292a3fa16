// tool/mapreduce/sorter.h: collects lines in a block of memory, and writes them as sorted runs.
// A line that was seen lately is only counted. So the few lines that mappers emit most, such as
// "the<TAB>1", are stored, sorted and written once for each spill.
// Threading: one thread.
#pragma once

#include <memory>
#include <vector>

#include "tool/mapreduce/runs.h"

namespace asterias::mapreduce {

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
