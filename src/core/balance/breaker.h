// core/balance/breaker.h: the circuit breaker of one service.
// 1. Closed, it admits every call, and opens when too many calls in its window have failed.
// 2. Open, it admits none for a pause.
// 3. Half open, it admits one trial in each pause. The outcome of a trial closes or opens it.
// Threading: one owner.
#pragma once

#include <optional>
#include <string_view>

#include "core/balance/window.h"

namespace asterias::balance {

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
