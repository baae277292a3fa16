// tool/mapreduce/job.h: a job of `asterias mapreduce`, as every engine receives it.
// Threading: plain data.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "client/access.h"
#include "tool/mapreduce/limits.def"

namespace asterias::mapreduce {

inline constexpr uint64_t kSplitBytes = 128 << 20;  // the size of a Hadoop block

struct Location {
    enum class Kind : uint8_t { Local, Files, Keyspace, Topic, Standard };
    Kind kind = Kind::Local;
    std::string name;  // a local path, BUCKET/PATH, or the name of a keyspace or a topic

    // Returns the location in command-line syntax.
    std::string text() const;
};
// Reads files:BUCKET/PATH, s3://BUCKET/PATH, keyspace:NAME, topic:NAME, `-` or a local path.
// Errors: InvalidArgument.
Result<Location> location_of(std::string_view text);

struct Job {
    std::vector<std::string> inputs;  // see location_of()
    // A larger file is split among several mappers. If set, mappers also share a streamed input.
    std::optional<uint64_t> split_bytes;
    bool keeps_files_whole = false;
    bool is_raw = false;  // the bytes of files are not decoded, and only LF ends a line
    std::string output = "-";
    // Commands for /bin/sh. An empty mapper or reducer passes its input through.
    std::string mapper, combiner, reducer;
    std::optional<uint32_t> reducers;      // with 0, the mappers' lines are the output
    std::vector<std::string> environment;  // NAME=VALUE
    uint32_t parallel = 0;                 // concurrent programs, or 0 for one per core
    uint64_t memory_bytes = 256 << 20;     // the memory for sorting
    std::string temporary;                 // the folder for spill files, or empty for the default
    app::AccessOptions access;
    bool quiet = false;
    bool json = false;
};

// Runs the job on this machine, and returns the exit code.
int run_embedded(const Job& job);

}  // namespace asterias::mapreduce
