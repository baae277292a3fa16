// core/balance/latencies.h: the quantiles of the durations of the last ten to twenty seconds,
// within an eighth. Threading: one owner.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <numeric>

#include "base/time.h"

namespace asterias::balance {

class Latencies {
public:
    void add(Instant now, Duration taken) {
        turn(now);
        const auto micros = static_cast<uint64_t>(std::max(taken, Duration()) / microseconds(1));
        const auto shift = static_cast<size_t>(std::bit_width(micros >> 3));
        ++present_[std::min<size_t>(4 * shift + (micros >> shift), kBuckets - 1)];
    }
    // 0 if there was no call.
    Duration quantile(Instant now, double share) {
        turn(now);
        const double all = std::accumulate(present_.begin(), present_.end(), 0.0) +
                           std::accumulate(earlier_.begin(), earlier_.end(), 0.0);
        double seen = 0;
        for (size_t i = 0; i < kBuckets; ++i) {
            seen += present_[i] + earlier_[i];
            if (seen == 0 || seen < share * all) continue;
            const size_t shift = i < 8 ? 0 : i / 4 - 1;
            return microseconds(((2 * (i - 4 * shift) + 1) << shift) / 2);
        }
        return {};
    }

private:
    static constexpr size_t kBuckets = 144;
    static constexpr Duration kPeriod = seconds(10);

    void turn(Instant now) {
        if (now < turns_at_) return;
        earlier_ = now < turns_at_ + kPeriod ? present_ : decltype(present_){};
        present_ = {};
        turns_at_ = now + kPeriod;
    }

    std::array<uint32_t, kBuckets> present_{}, earlier_{};
    Instant turns_at_{};
};

}  // namespace asterias::balance
