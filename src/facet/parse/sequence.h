// facet/parse/sequence.h: how a command runs other commands as its steps, as a script does.
#pragma once

#include "core/store/evaluation.h"
#include "facet/parse/request.h"

namespace asterias::kv {

// The commands of one evaluation, each of which sees the writes of those before it.
class Sequence {
public:
    virtual Translation translate(const CommandWords& asked) = 0;
    // Throws Aborted if the evaluation exceeds a limit.
    virtual Reply run(const Translated& translated) = 0;
    virtual void publish(Published message) = 0;
    // The state with all writes so far. A record that is put here stays, whatever the reply is.
    virtual Layer& records() = 0;

protected:
    ~Sequence() = default;
};

}  // namespace asterias::kv
