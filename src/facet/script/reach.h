// facet/script/reach.h: what a script gets from a coordinator that runs it over several groups. The
// coordinator runs the script several times, and needs each run to repeat the one before it.
// Threading: the thread of the evaluation.
#pragma once

#include "facet/parse/request.h"

namespace asterias::kv {

class Reach {
public:
    enum class Clock : uint8_t { Wall, Used };  // of TIME, and of os.clock

    // Runs `call`, a command on a queue or a topic that was translated from `words`. `script` is
    // the command that runs the script, which may be part of a batch.
    virtual Reply call(const Command& script, const Command& call, const resp::Request& words) = 0;
    // Returns what the clock has shown at this point of an earlier run, or else `micros`.
    virtual int64_t repeated_time(Clock clock, int64_t micros) = 0;

protected:
    ~Reach() = default;
};

}  // namespace asterias::kv
