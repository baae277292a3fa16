#include "edge/shared/budgets.h"

#include "edge/shared/client.h"

namespace asterias::edge {
namespace {

constexpr Duration kLookForRoom = milliseconds(100);

}  // namespace

void ReplyBudget::call_when_room(const Client& client) {
    waiting_.push_back(client.anchor.weak());
    watch_room();
}

// A leader that stops responding makes room, because its replies no longer count. No event reports
// that, so a timer checks it.
void ReplyBudget::watch_room() {
    if (timer_.running() || waiting_.empty()) return;
    timer_.start(kLookForRoom, [this] {
        call_waiting();
        watch_room();
    });
}

void ReplyBudget::call_waiting() {
    if (waiting_.empty() || full()) return;
    // Calls as many clients as may send one command each. One that finds no room waits again.
    const size_t most = gateway_.options.replies_bytes_max / std::max<size_t>(reply_bytes_, 1);
    const size_t expected = awaited();
    size_t room = most > expected ? most - expected : 1;
    // If no reply is expected, none would call the other clients later, so all are called now.
    if (expected == 0) room = waiting_.size();
    for (size_t n = waiting_.size(); n > 0 && room > 0; --n) {
        Client* client = waiting_.front().get();
        waiting_.pop_front();
        if (!client) continue;
        client->on_room();
        --room;
    }
}

void TurnBudget::call_next_turn(const Client& client) {
    cut_short_.push_back(client.anchor.weak());
}

// Connections that were interrupted in the last turn continue first, in at most half of this turn.
// The other half is for connections that have received new data.
void TurnBudget::begin_turn() {
    left_ = kWorkOfTurn;
    for (size_t n = cut_short_.size(); n > 0 && left_ > kWorkOfTurn / 2; --n) {
        Client* client = cut_short_.front().get();
        cut_short_.pop_front();
        if (!client) continue;
        left_ -= kShareOfTurn;
        client->on_turn();
    }
}

}  // namespace asterias::edge
