// tool/mapreduce/state.h: the first failure, the counters and the progress of a job, shared by its
// threads. Threading: any thread.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "base/result.h"
#include "client/files/progress.h"
#include "tool/mapreduce/limits.def"

namespace asterias::mapreduce {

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
