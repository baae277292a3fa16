// tool/mapreduce/job.h: a job of `asterias mapreduce` as every engine receives it, its locations,
// and the state that its threads share.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "client/access.h"
#include "client/files/progress.h"
#include "tool/mapreduce/limits.def"

namespace asterias::mapreduce {

// A job of `asterias mapreduce`, as every engine receives it.
// Threading: plain data.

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

// The first failure, the counters and the progress of a job, shared by its threads. Threading: any
// thread.
class JobState {
public:
    explicit JobState(bool quiet) : quiet_(quiet), progress_(quiet) {}

    // Only the first failure is kept, since it causes the others.
    void stop(Error why);
    // Returns Cancelled after a failure or a signal.
    Result<> check();
    std::optional<Error> failure();

    // Errors: Limit.
    Result<> count(const std::string& counter, int64_t amount);
    std::map<std::string, int64_t> counters();

    void show(const std::string& progress);
    // Passes on a line that a program wrote to its standard error.
    void relay(std::string_view line);
    void end_progress();

    std::atomic<uint64_t> input_bytes = 0, output_bytes = 0, spills = 0;

private:
    const bool quiet_;
    std::mutex mutex_;
    std::optional<Error> failure_;
    std::map<std::string, int64_t> counters_;
    app::ProgressLine progress_;
};

// Makes the first SIGINT, SIGTERM or SIGHUP stop the job cleanly, and ignores SIGPIPE.
void stop_on_signals();

}  // namespace asterias::mapreduce
