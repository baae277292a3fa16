// core/balance/window.h: counts over a time that slides. Threading: one owner.
#pragma once

#include <algorithm>
#include <array>

#include "base/time.h"

namespace asterias::balance {

// Counts calls, and those among them that are special, in ten slices. The oldest slice is dropped
// as a whole, so the sums cover nine to ten tenths of the length.
class Window {
public:
    struct Counts {
        uint64_t all = 0, special = 0;
    };

    explicit Window(Duration length) : slice_(length / kSlices) {}

    void add(Instant now, Counts more) {
        slide(now);
        for (Counts* counts : {&slices_[newest_ % kSlices], &sums_}) {
            counts->all += more.all;
            counts->special += more.special;
        }
    }
    Counts sums(Instant now) {
        slide(now);
        return sums_;
    }
    // The time that the sums cover.
    Duration covered(Instant now) const {
        return slice_ * (kSlices - 1) + now.time_since_epoch() % slice_;
    }

private:
    static constexpr uint64_t kSlices = 10;

    // Shards read the clock at different moments, so `now` may be a little earlier than before.
    void slide(Instant now) {
        if (now < slides_at_) return;
        const auto present = static_cast<uint64_t>(now.time_since_epoch() / slice_);
        for (uint64_t left = std::min(present - newest_, kSlices); left > 0; --left) {
            Counts& dropped = slices_[(present + 1 - left) % kSlices];
            sums_ = {sums_.all - dropped.all, sums_.special - dropped.special};
            dropped = {};
        }
        newest_ = present;
        slides_at_ = Instant(slice_ * static_cast<int64_t>(present + 1));
    }

    Duration slice_;
    Instant slides_at_{};
    uint64_t newest_ = 0;
    std::array<Counts, kSlices> slices_{};
    Counts sums_{};
};

// The retries of one caller in ten seconds are at most a share of its calls, and a few more, so
// that a caller with few calls can retry too.
class RetryBudget {
public:
    static constexpr uint64_t kFreeRetries = 100;

    void count_call(Instant now) { window_.add(now, {.all = 1}); }
    // Returns false, and counts nothing, if the budget is spent.
    bool take(Instant now, uint32_t percent) {
        const auto [calls, retries] = window_.sums(now);
        if (retries >= kFreeRetries + calls * percent / 100) return false;
        window_.add(now, {.special = 1});
        return true;
    }

private:
    Window window_{seconds(10)};
};

}  // namespace asterias::balance
