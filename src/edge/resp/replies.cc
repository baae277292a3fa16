#include "edge/resp/replies.h"

#include <algorithm>

#include "edge/resp/call_connection.h"
#include "edge/resp/client.h"

namespace asterias::edge_resp {

namespace {

// The commands that a connection may have in flight before the size of any reply is known.
constexpr size_t kFirstInFlight = 64;
constexpr Duration kInfoPatience = seconds(1);

}  // namespace

Replies::Replies(DoorParts& door, Client& client)
    : door_(door), client_(client), reply_bytes_(door.options.unsent_bytes_max / kFirstInFlight) {}

bool Replies::keeps_now() const {
    return !client_.mode.silent() && (!empty() || client_.refusals.holds_answers());
}

resp::ReplyWriter Replies::writer_now(Chain& aside) {
    Chain& out = client_.mode.silent() || keeps_now() ? aside : client_.connection->out();
    return {out, client_.version, &door_.recorder};
}

void Replies::add_raw(Bytes reply) {
    charge(reply.size());
    ++next_;
    Slot& slot = slots_.emplace_back();
    slot.ready = true;
    slot.version = client_.version;
    slot.raw = std::move(reply);
}

void Replies::ok() {
    now([](resp::ReplyWriter& out) { out.ok(); });
}

void Replies::error(std::string_view text) {
    now([text](resp::ReplyWriter& out) { out.error(text); });
}

void Replies::busy() {
    Slot& slot = add();
    slot.reply = kv::Reply::error(execute::kBusyMemory);
    slot.ready = true;
    write_ready();
}

Slot& Replies::add() {
    ++next_;
    Slot& slot = slots_.emplace_back();
    slot.silent = client_.mode.silent();
    slot.version = client_.version;
    slot.noted = client_.notes.take();
    return slot;
}

void Replies::send(kv::Command&& command, Show show, size_t held,
                   std::unique_ptr<Pending> pending) {
    Slot& slot = add();
    slot.show = show;
    slot.pending = std::move(pending);
    ask(next_ - 1, std::move(command), held + slot.noted.note_bytes);
}

void Replies::ask(uint64_t slot, kv::Command&& command, size_t held) {
    if (client_.call) client_.call->prepare(command);
    const size_t bytes = execute::bytes_of(command) + held;
    // Charged to the door until the answer is there, whether or not the client still is.
    door_.command_budget.charge(bytes);
    door_.reply_budget.asked();
    const bool info = command.op == kv::Op::Count && command.number == 1;
    const Duration most = door_.options.command_timeout;
    door_.strategy.execute(
        {std::move(command), execute::Bound::Linearizable,
         info ? std::min(most, kInfoPatience) : most, execute::StreamId(client_.id)},
        [door = door_.anchor.weak(), client = client_.anchor.weak(), slot,
         bytes](execute::Outcome outcome) {
            if (!door.get()) return;
            door.get()->command_budget.release(bytes);
            door.get()->reply_budget.answered(outcome.reply.content_bytes());
            if (!client.get()) return;
            if (client.get()->call) client.get()->call->conclude(outcome);
            client.get()->replies.complete(slot, std::move(outcome.reply), outcome.listing.get());
        });
}

void Replies::complete(uint64_t slot, kv::Reply&& reply, const execute::Listing* listing) {
    Slot& s = at(slot);
    reply_bytes_ = std::max(reply.content_bytes(), reply_bytes_ - reply_bytes_ / 8);
    if (s.pending) {
        const Pending::Next next = s.pending->take(reply, listing);
        if (next == Pending::Next::Wait) return;
        if (next == Pending::Next::Reply) s.pending.reset();
    }
    s.reply = std::move(reply);
    s.ready = true;
    slot == first_ || client_.intake.holds(Hold::Refusal) ? write_ready()
                                                          : client_.intake.regulate();
}

void Replies::wake(uint64_t slot) {
    at(slot).ready = true;
    slot == first_ ? write_ready() : client_.intake.regulate();
}

Chain& Replies::out_for(const Slot& slot) {
    if (!slot.silent) return client_.connection->out();
    return nowhere_ = {};
}

resp::ReplyWriter Replies::writer(const Slot& slot) {
    return {out_for(slot), slot.version, &door_.recorder};
}

void Replies::write_ready() {
    if (client_.ended) return;
    if (client_.ending) client_.refusals.stop();  // nothing follows
    while (!empty() && slots_.front().ready) {
        Slot& slot = slots_.front();
        if (!client_.refusals.lets_pass(first_, slot)) break;
        if (slot.pending) {
            slot.ready = slot.pending->write(slot);
            if (!slot.ready) break;
        } else if (slot.raw.empty()) {
            resp::ReplyWriter out = writer(slot);
            write_reply(out, slot.reply, slot.show);
        } else {
            release(slot.raw.size());
            out_for(slot).append(slot.raw);
        }
        if (slot.silent) nowhere_.clear();
        if (slot.noted.spec)
            client_.notes.answered(slot.noted, slot.reply.kind == kv::Reply::Kind::Error);
        slots_.pop_front();
        if (++first_ == next_) client_.refusals.on_all_answered(next_);
    }
    if (Pending* front = front_pending()) front->on_front();
    Intake& intake = client_.intake;
    if (client_.ending && empty() && !intake.holds(Hold::Pause) && !intake.holds(Hold::Exec)) {
        client_.connection->close_after_flush();
        return client_.end();
    }
    intake.regulate();
}

void Pushes::release() {
    holding_ = false;
    if (!held_.empty()) client_.connection->out().append(std::exchange(held_, {}).flatten());
}

Chain& Pushes::out() { return holding_ ? held_ : client_.connection->out(); }

void Pushes::enforce_limit() {
    if (client_.connection->unsent() + held_.size() <= client_.door.options.pubsub_unsent_bytes_max)
        return;
    client_.door.metrics.slow_listeners.add();
    client_.end();
}

}  // namespace asterias::edge_resp
