#include "core/balance/breaker.h"

#include <utility>

namespace asterias::balance {

void Breaker::configure(const BreakerPolicy& policy, std::optional<Held> held) {
    if (policy == policy_ && held == held_) return;
    policy_ = policy;
    held_ = held;
    change(false, {});
}

void Breaker::change(bool is_open, Instant now) {
    is_open_ = is_open;
    has_trial_ = false;
    next_trial_ = now + policy_.pause;
    window_ = Window(policy_.window);
    ++era_;
}

std::optional<Breaker::Ticket> Breaker::admit(Instant now) {
    if (held_ == Held::Open || (is_open_ && now < next_trial_)) return std::nullopt;
    if (is_open_) {
        has_trial_ = true;
        next_trial_ = now + policy_.pause;
    }
    return era_;
}

void Breaker::record(Instant now, Ticket ticket, bool has_failed, Duration taken) {
    if (ticket != era_ || held_ || policy_.failure_percent == 0) return;
    has_failed = has_failed || (policy_.slow > Duration() && taken > policy_.slow);
    if (is_open_) return change(has_failed, now);
    window_.add(now, {1, has_failed});
    if (!has_failed) return;
    const auto [calls, failures] = window_.sums(now);
    if (calls >= policy_.calls_min && 100 * failures >= calls * policy_.failure_percent)
        change(true, now);
}

void Breaker::forget(Ticket ticket) {
    if (ticket == era_ && is_open_) hasten();
}

Breaker::State Breaker::state(Instant now) const {
    if (held_ == Held::Open) return State::Open;
    if (!is_open_) return State::Closed;
    return has_trial_ || now >= next_trial_ ? State::HalfOpen : State::Open;
}

Duration Breaker::wait(Instant now) const {
    return held_ ? policy_.pause : std::max(next_trial_ - now, Duration());
}

std::string_view name_of(Breaker::State state) {
    constexpr std::string_view kNames[] = {"closed", "open", "half-open"};
    return kNames[std::to_underlying(state)];
}

}  // namespace asterias::balance
