// base/backoff.h: exponential back-off. Each pause is twice as long as the one before, up to a
// limit. The class only computes the pauses; the caller waits.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"

namespace asterias {

class Backoff {
public:
    // Requires: `first` is positive.
    constexpr Backoff(Duration first, Duration longest) : first_(first), longest_(longest) {}

    // Returns the pause before the next try.
    constexpr Duration next() { return next_within(longest_); }
    // Like next(), but the pause is at most `limit`. Meant for failures that pass quickly.
    constexpr Duration next_within(Duration limit) {
        return last_ = last_ == Duration() ? first_ : std::min(2 * last_, limit);
    }
    // Returns between a half and one and a half of next(), so that callers that failed together do
    // not try again together. `random` is one draw of the caller's generator.
    constexpr Duration next_with_jitter(uint64_t random) {
        const Duration pause = next();
        return pause / 2 + Duration(random % static_cast<uint64_t>(pause.count()));
    }
    constexpr void reset() { last_ = {}; }

private:
    Duration first_, longest_;
    Duration last_{};  // zero before the first pause
};

}  // namespace asterias
