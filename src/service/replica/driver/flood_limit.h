// service/replica/driver/flood_limit.h: halves a flood of writes while a new replica is filled.
// Writers that saturate the disks would otherwise leave almost nothing for the copy, because the
// new replica must also store all that they write.
// 1. Writes count as a flood if they take kFloodLatency to commit, on average over kPeriod.
// 2. A flood is limited to half of its recent peak rate, but never to less than kRateLeast.
// 3. The limit lasts until kHold after the last note_copy(), although commits are quick under it.
// Pure.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace asterias::replica {

class FloodLimit {
public:
    static constexpr Duration kPeriod = seconds(1), kHold = seconds(2);
    static constexpr Duration kFloodLatency = milliseconds(60);
    static constexpr double kRateLeast = 8 * 1024 * 1024;  // in bytes per second

    // A new replica is being filled.
    void note_copy(Instant now) { copy_until_ = now + kHold; }
    // Reports the bytes that were proposed and committed since the last call, and the bytes that
    // are uncommitted now.
    void note(size_t proposed, size_t committed, size_t uncommitted, Instant now) {
        byte_seconds_ += static_cast<double>(uncommitted_) * seconds_in(now - noted_);
        uncommitted_ = uncommitted;
        committed_ += static_cast<double>(committed);
        noted_ = now;
        if (now - period_began_ >= kPeriod) end_period(now);
        if (!is_limited(now)) return;
        const std::chrono::duration<double> cost(static_cast<double>(proposed) /
                                                 std::max(peak_rate_ / 2, kRateLeast));
        next_write_ = std::max(next_write_, now - kUnusedTimeMax) + duration_cast<Duration>(cost);
    }
    bool admits(Instant now) const { return !is_limited(now) || now >= next_write_; }

private:
    // Writers may make up for this much time, since a timer wakes them late.
    static constexpr Duration kUnusedTimeMax = milliseconds(100);

    static double seconds_in(Duration time) { return std::chrono::duration<double>(time).count(); }
    bool is_limited(Instant now) const { return is_flood_ && now < copy_until_; }

    void end_period(Instant now) {
        if (!is_limited(now)) {
            const double length = seconds_in(now - period_began_);
            // The peak does not fade during a copy, which itself slows the writers down.
            if (now >= copy_until_) peak_rate_ /= 1 + length / 16;
            peak_rate_ = std::max(peak_rate_, committed_ / length);
            is_flood_ = byte_seconds_ > committed_ * seconds_in(kFloodLatency) && committed_ > 0;
        }
        if (now - period_began_ > 2 * kPeriod) is_flood_ = false;  // the writers have paused
        period_began_ = now;
        byte_seconds_ = committed_ = 0;
    }

    Instant period_began_, noted_, copy_until_, next_write_;
    size_t uncommitted_ = 0;
    double committed_ = 0, byte_seconds_ = 0;  // of this period; their ratio is the mean latency
    double peak_rate_ = 0;
    bool is_flood_ = false;
};

}  // namespace asterias::replica
