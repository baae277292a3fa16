// tool/mapreduce/input.h: divides the inputs of a job into splits, each of which one mapper reads.
// Threading: any thread may open a split, once.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tool/mapreduce/job.h"
#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

struct Split {
    std::string origin;                    // the file, keyspace or topic, as a location
    std::string part;                      // "bytes 0 to 99" or "partition 3", or empty for all
    std::optional<uint64_t> bytes;         // if that is known
    std::function<Result<Source>()> open;  // the source returns whole lines
    uint64_t start = 0;                    // of a part of a file
};

struct InputContext {
    const app::RedisDoors* doors;  // null if all inputs are local
    const Job& job;                // with its defaults; it outlives the splits, as does the state
    JobState& state;
};

// Errors: NotFound and InvalidArgument, which name the input, and those of app::FileClient.
Result<std::vector<Split>> splits_of(const std::vector<Location>& inputs,
                                     const InputContext& context);
// Refuses the stored files that Spark would misread, since it knows a form only by the name.
// Errors: as above.
Result<> check_for_spark(const Job& job, const app::RedisDoors& doors);

}  // namespace asterias::mapreduce
