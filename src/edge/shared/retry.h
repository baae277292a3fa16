// edge/shared/retry.h: when background work tries again after an error.
// Threading: pure functions and a value.
#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"
#include "core/store/command.h"

namespace asterias::edge {

inline bool is_error(const kv::Reply& reply) { return reply.kind == kv::Reply::Kind::Error; }

// Failures in a row of work that never gives up.
class Trouble {
public:
    // Returns the pause before the next try.
    Duration add_failure(Instant now) {
        pause_ = since_ ? std::min(2 * pause_, kLongestPause) : kFirstPause;
        since_ = since_.value_or(now);
        return pause_;
    }
    void reset() { since_.reset(); }
    bool exists() const { return since_.has_value(); }
    bool has_lasted(Instant now) const { return since_ && now - *since_ >= kReported; }

private:
    static constexpr Duration kFirstPause = milliseconds(50), kLongestPause = seconds(2);
    static constexpr Duration kReported = seconds(3);  // an election is over sooner

    std::optional<Instant> since_;
    Duration pause_{};
};

}  // namespace asterias::edge
