// base/byte_window.h: the number of bytes that may be under way through a queue. The window holds
// what has left the queue in kDelay, so a request waits about that long, whatever the rate. Pure.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace asterias {

class ByteWindow {
public:
    static constexpr Duration kDelay = milliseconds(120);

    // The window never shrinks below an eighth of `bytes_max`.
    explicit ByteWindow(size_t bytes_max) : bytes_max_(bytes_max) {}

    size_t bytes() const { return std::clamp(bytes_, bytes_max_ / 8, bytes_max_); }
    // Reports that `bytes` have left the queue.
    void passed(size_t bytes, Instant now) {
        passed_ += bytes;
        if (now - since_ < kDelay) return;
        bytes_ = passed_ * (kDelay / milliseconds(1)) / ((now - since_) / milliseconds(1));
        passed_ = 0;
        since_ = now;
    }

private:
    size_t bytes_max_;
    size_t bytes_ = 0, passed_ = 0;
    Instant since_;
};

}  // namespace asterias
