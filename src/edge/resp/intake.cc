#include "edge/resp/intake.h"

#include <algorithm>

#include "edge/resp/client.h"
#include "edge/resp/limits.def"

namespace asterias::edge_resp {

namespace {

constexpr size_t kManyUnderWay = 100, kManyBytesUnderWay = 256 * 1024;  // of a connection
constexpr size_t kReadWhileWaiting = 16 * 1024;

}  // namespace

Intake::Intake(DoorParts& door, Client& client)
    : door_(door), gateway_(door.gateway), client_(client) {}

bool Intake::full() {
    if (holds_) return true;
    // Below the high mark, the connection does not report that its output has drained.
    const size_t most =
        std::max(gateway_.options.unsent_bytes_max, port::kHighOutputMark) + unread_allowed_;
    const size_t unsent = client_.connection->unsent();
    if (unsent + client_.replies.expected_bytes() > most) {
        if (unsent > 0) door_.unread_budget.watch(client_, unsent);
        return true;
    }
    if (client_.replies.size() >= gateway_.options.pipeline_max) return true;
    // Its own replies call regulate() again.
    if (client_.replies.size() >= kManyUnderWay && gateway_.strategy.crowded()) return true;
    if (client_.replies.sent_bytes() > kManyBytesUnderWay &&
        gateway_.command_budget.bytes() > kPipelinesBytesMax)
        return true;
    if (!client_.replies.empty() && gateway_.shares.is_used_up(client_.user)) return true;
    if (!gateway_.reply_budget.full()) return false;
    if (!std::exchange(waits_for_room_, true)) gateway_.reply_budget.call_when_room(client_);
    return true;
}

void Intake::regulate() {
    const bool rests = full() && !listens_for_end();
    if (client_.ended || rests == paused_) return;
    paused_ = !paused_;
    if (!paused_) client_.refusals.on_input();
    client_.connection->pause_reading(paused_);
}

// While a connection waits for the end of a pause, or for an element, the node still reads a little
// from it, to notice when the client closes it.
bool Intake::listens_for_end() const {
    const Pending* front = client_.replies.front_pending();
    const bool waits = holds(Hold::Pause) || (front && front->blocks());
    return waits && !holds(Hold::Memory) && claim_.held <= kReadWhileWaiting;
}

void Intake::read_again() {
    if (!client_.ended && !std::exchange(paused_, true)) client_.connection->pause_reading(true);
}

void Intake::begin_reading() {
    client_.share = gateway_.turn_budget.share(std::exchange(share_kept_, false));
}

void Intake::begin_command() { client_.share = gateway_.turn_budget.share(false); }

void Intake::wait_for_turn() {
    if (holds(Hold::Turn)) return;
    hold(Hold::Turn);
    gateway_.metrics.cut_turns.add();
    gateway_.turn_budget.call_next_turn(client_);
}

size_t Intake::keep(Incomplete request) {
    RequestBudget& budget = door_.request_budget;
    const size_t next =
        std::min(request.wanted, std::max(2 * request.rest, RequestBudget::kSmallRequest));
    claim_.wanted = request.parsed + std::max(next, request.rest);
    if (budget.may_hold(client_, claim_)) {
        budget.charge(claim_, claim_.wanted);
    } else {
        budget.charge(claim_, request.parsed + request.rest);
        hold(Hold::Memory);
        budget.call_when_room(client_);
        regulate();
    }
    return next;
}

void Intake::on_drained() {
    door_.unread_budget.release(std::exchange(unread_allowed_, 0));
    regulate();
}

void Intake::end() {
    door_.request_budget.charge(claim_, 0);
    door_.unread_budget.release(std::exchange(unread_allowed_, 0));
    door_.request_budget.request_ended(client_.id);
}

void Intake::on_room() {
    waits_for_room_ = false;
    regulate();
}

void Intake::on_turn() {
    release(Hold::Turn);
    share_kept_ = true;
    regulate();
}

void Intake::on_memory() {
    release(Hold::Memory);
    door_.request_budget.charge(claim_, claim_.wanted);
    regulate();
}

void Intake::allow_unread(size_t bytes) {
    unread_allowed_ += bytes;
    regulate();
}

}  // namespace asterias::edge_resp
