// core/balance/breaker.h: the circuit breaker of one service.
// 1. Closed, it admits every call, and opens when too many calls in its window have failed.
// 2. Open, it admits none for a pause.
// 3. Half open, it admits one trial in each pause. The outcome of a trial closes or opens it.
// Threading: one owner.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>

#include "base/time.h"

namespace asterias::balance {

// Counts over a time that slides. Threading: one owner.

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

struct BreakerPolicy {
    uint32_t failure_percent = 50;  // 0: it never opens by itself
    uint32_t calls_min = 20;        // in the window
    Duration window = seconds(10);
    Duration slow{};  // a slower call counts as failed; 0 for no such time
    Duration pause = seconds(5);
    bool operator==(const BreakerPolicy&) const = default;
};

// The state in which an operator holds a breaker.
enum class Held : uint8_t { Open, Closed };

class Breaker {
public:
    enum class State : uint8_t { Closed, Open, HalfOpen };
    // Ties an outcome to the state that admitted the call. A call from before an opening is no
    // trial, however late it ends.
    using Ticket = uint64_t;

    // A change of either closes the breaker, and forgets what it has counted.
    void configure(const BreakerPolicy& policy, std::optional<Held> held);

    std::optional<Ticket> admit(Instant now);
    void record(Instant now, Ticket ticket, bool has_failed, Duration taken);
    // The call has ended without telling anything about the service.
    void forget(Ticket ticket);
    // The service has a new instance, so the next trial need not wait.
    void hasten() { next_trial_ = {}; }

    State state(Instant now) const;
    bool is_closed() const { return state({}) == State::Closed; }
    bool is_held() const { return held_.has_value(); }
    // After this time a call may be admitted.
    Duration wait(Instant now) const;

private:
    void change(bool is_open, Instant now);

    BreakerPolicy policy_;
    std::optional<Held> held_;
    Window window_{policy_.window};
    bool is_open_ = false, has_trial_ = false;
    Instant next_trial_{};
    Ticket era_ = 0;
};

std::string_view name_of(Breaker::State state);

}  // namespace asterias::balance
