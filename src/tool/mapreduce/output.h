// tool/mapreduce/output.h: the output of a job, which appears whole or not at all. Its parts are
// written under a hidden name beside it, and one rename shows them all.
// Threading: any thread may write a part of its own. One thread commits, after all have ended.
#pragma once

#include <memory>

#include "tool/mapreduce/job.h"
#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

class Output {
public:
    using Produce = std::function<Result<>(const Sink&)>;

    // Deletes the parts, unless they were committed.
    virtual ~Output() = default;
    // The part has what `produce` gives to the sink.
    virtual Result<> write_part(size_t number, const Produce& produce) = 0;
    virtual Result<> commit() = 0;
};

// `doors` may be null for a local output. It and `state` outlive the output.
// Errors: AlreadyExists, InvalidArgument, and those of app::FileClient.
Result<std::unique_ptr<Output>> open_output(const Location& location, const std::string& temporary,
                                            const app::RedisDoors* doors, JobState& state);

}  // namespace asterias::mapreduce
