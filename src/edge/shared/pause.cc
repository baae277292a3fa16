#include "edge/shared/pause.h"

#include <algorithm>

#include "edge/shared/gateway.h"

namespace asterias::edge {

using resp::CommandId;

namespace {

// The most connections that continue in one turn of the event loop, if it has capacity for them.
constexpr size_t kWokenInTurn = 256;

}  // namespace

void Pause::begin(Kind kind, Duration rest) {
    kind_ = std::max(kind_, kind);
    ends_ = std::max(ends_, gateway_.now() + rest);
    end_timer_.start(ends_ - gateway_.now(), [this] { end(); });
}

void Pause::end() {
    end_timer_.cancel();
    kind_ = Kind::None;
    ends_ = {};
    to_wake_ = postponed_.size();
    wake_soon();
}

// Always in a later turn: a connection that continues may itself end a pause, and so may thousands.
void Pause::wake_soon() {
    if (to_wake_ > 0 && !wake_timer_.running())
        wake_timer_.start(microseconds(1), [this] { wake_postponed(); });
}

// A connection that has to wait again goes to the end of the queue.
void Pause::wake_postponed() {
    for (size_t n = 0; n < kWokenInTurn && to_wake_ > 0 && !postponed_.empty(); ++n) {
        if (n > 0 && turn_.empty()) break;
        --to_wake_;
        Postponed* next = postponed_.front();
        postponed_.pop_front();
        next->go_on();
    }
    to_wake_ = std::min(to_wake_, postponed_.size());  // some may have been ended
    wake_soon();
}

// As in Redis, a queued command counts as the command that it is, and EXEC as all that are queued.
bool Pause::is_paused(const resp::CommandSpec& spec, const std::vector<Queued>& queued) const {
    if (kind_ == Kind::All) return true;
    if (spec.id != CommandId::Exec) return writes(spec);
    return std::ranges::any_of(queued, [](const Queued& one) { return writes(*one.spec); });
}

// A command that waits is charged like one that MULTI has queued.
void Postponed::keep(const resp::CommandSpec& spec, const resp::Request& request) {
    command_ = std::make_unique<Queued>(&spec, compacted(request));
    client_.gateway.command_budget.charge(command_->bytes());
    client_.gateway.metrics.blocked.add(1);
    client_.gateway.pause.add(*this);
}

std::unique_ptr<Queued> Postponed::take() {
    client_.gateway.command_budget.release(command_->bytes());
    client_.gateway.metrics.blocked.add(-1);
    return std::move(command_);
}

void Postponed::give_up() {
    if (waits() && take()) client_.gateway.pause.remove(*this);
}

void Postponed::go_on() {
    const auto waiting = take();
    client_.resume(*waiting->spec, std::move(waiting->request));
}

}  // namespace asterias::edge
