// base/byte_window.h: the number of bytes that may be under way through a queue. The window holds
// what has left the queue in kDelay, so a request waits about that long, whatever the rate.
// Between distant nodes, it holds what has left in three round trips. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/time.h"

namespace asterias {

// The time of a request that waits in no queue, which is the shortest of the recent times. Only
// requests that were sent alone make an old time expire, so a flood cannot raise the estimate.
class RoundTrip {
public:
    static constexpr int kRequestsOfPeriod = 16;
    static constexpr Duration kLongest = milliseconds(500);

    Duration time() const { return is_known_ ? std::min(shortest_, earlier_) : Duration(); }
    void note(Duration took, bool was_alone) {
        is_known_ = true;
        shortest_ = std::min(shortest_, took);
        if (!was_alone || ++requests_ < kRequestsOfPeriod) return;
        earlier_ = std::exchange(shortest_, kLongest);
        requests_ = 0;
    }

private:
    Duration shortest_ = kLongest, earlier_ = kLongest;  // in this period, and in the one before
    int requests_ = 0;
    bool is_known_ = false;
};

class ByteWindow {
public:
    static constexpr Duration kDelay = milliseconds(120);

    // The window never shrinks below an eighth of `bytes_max`.
    explicit ByteWindow(size_t bytes_max) : bytes_max_(bytes_max) {}

    size_t bytes() const { return std::clamp(bytes_, bytes_least(), bytes_max_); }
    size_t bytes_least() const { return bytes_max_ / 8; }
    // Reports that `bytes` have left the queue.
    void passed(size_t bytes, Instant now, const RoundTrip& round_trip) {
        // A request takes two round trips if another node leads. The third lets the window grow.
        const Duration delay = std::max(kDelay, 3 * round_trip.time());
        passed_ += bytes;
        if (now - since_ < delay) return;
        bytes_ = passed_ * (delay / milliseconds(1)) / ((now - since_) / milliseconds(1));
        passed_ = 0;
        since_ = now;
    }

private:
    size_t bytes_max_;
    size_t bytes_ = 0, passed_ = 0;
    Instant since_;
};

}  // namespace asterias
