// edge/shared/retry.h: decides when background work retries after an error.
// Threading: pure functions and a value.
#pragma once

#include <optional>

#include "base/backoff.h"
#include "base/time.h"
#include "core/store/command.h"

namespace asterias::edge {

inline bool is_error(const kv::Reply& reply) { return reply.kind == kv::Reply::Kind::Error; }

// Tracks the consecutive failures of background work that retries indefinitely.
class FailureStreak {
public:
    // Records a failure, and returns the delay before the next attempt.
    Duration add_failure(Instant now) {
        since_ = since_.value_or(now);
        return backoff_.next();
    }
    void reset() { *this = {}; }
    bool exists() const { return since_.has_value(); }
    bool has_lasted(Instant now) const { return since_ && now - *since_ >= kReported; }

private:
    static constexpr Duration kReported = seconds(3);  // longer than an election

    std::optional<Instant> since_;
    Backoff backoff_{milliseconds(50), seconds(2)};
};

}  // namespace asterias::edge
