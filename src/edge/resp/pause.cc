#include "edge/resp/pause.h"

#include <algorithm>

#include "edge/resp/client.h"

namespace asterias::edge_resp {

using edge::writes;
using resp::CommandId;

namespace {

// The most connections that continue in one turn of the event loop, if it has capacity for them.
constexpr size_t kWokenInTurn = 256;

}  // namespace

void Pause::begin(Kind kind, Duration rest) {
    kind_ = std::max(kind_, kind);
    ends_ = std::max(ends_, door_.now() + rest);
    end_timer_.start(ends_ - door_.now(), [this] { end(); });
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

Postponed::Postponed(Client& client, const std::vector<Queued>& queued)
    : client_(client), pause_(client.door.pause), queued_(queued) {}

// As in Redis, a queued command counts as the command that it is, and EXEC as all that are queued.
bool Postponed::is_paused(const resp::CommandSpec& spec) const {
    if (client_.monitoring) return false;
    if (pause_.kind() == Pause::Kind::All) return true;
    if (spec.id != CommandId::Exec) return writes(spec);
    return std::ranges::any_of(queued_, [](const Queued& queued) { return writes(*queued.spec); });
}

// A command that waits is charged like one that MULTI has queued.
void Postponed::keep(const resp::CommandSpec& spec, const resp::Request& request) {
    command_.emplace(&spec, compacted(request));
    client_.door.command_budget.charge(command_->bytes());
    client_.door.metrics.blocked.add(1);
    client_.intake.hold(Hold::Pause);
    pause_.add(*this);
}

std::optional<Queued> Postponed::take() {
    if (command_) {
        client_.door.command_budget.release(command_->bytes());
        client_.door.metrics.blocked.add(-1);
        client_.intake.release(Hold::Pause);
    }
    return std::exchange(command_, {});
}

void Postponed::give_up() {
    if (take()) pause_.remove(*this);
}

void Postponed::go_on() {
    auto waiting = take();
    if (client_.ended || !waiting) return;
    if (must_wait(*waiting->spec)) return keep(*waiting->spec, waiting->request);
    client_.intake.begin_command();
    client_.intake.spend(waiting->request.content_bytes());
    client_.intake.read_again();
    client_.active = client_.door.now();  // the time of the command begins here
    client_.dispatcher.perform(*waiting->spec, std::move(waiting->request));
    if (client_.ending) return client_.replies.write_ready();
    client_.intake.regulate();
}

}  // namespace asterias::edge_resp
