#include "edge/resp/replies.h"

#include <algorithm>

#include "base/mutant.h"
#include "edge/resp/client.h"
#include "edge/resp/failover/outage.h"
#include "facet/keys/read_times.h"
#include "facet/script/call.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_resp {

using resp::CommandId;

namespace {

// The commands that a connection may have in flight before the size of any reply is known.
constexpr size_t kFirstInFlight = 64;

// Nothing is read behind such a command until it is answered.
class InSteps final : public Pending {
public:
    InSteps(Client& client, uint64_t slot, std::unique_ptr<edge::Steps> steps)
        : client_(client), slot_(slot), steps_(std::move(steps)) {
        steps_->tag = static_cast<uint32_t>(slot);
        client_.intake.hold(Hold::Answer);
    }

    void on_front() override {
        if (!std::exchange(begun_, true)) steps_->begin();
    }
    Next take(kv::Reply& reply, const execute::Listing* listing) override {
        if (!steps_->take(reply, listing)) return Next::Wait;
        if (steps_->restarted) client_.replies.at(slot_).noted.began = *steps_->restarted;
        cancel();
        return Next::Reply;
    }
    bool waits_for_turn() const override { return !begun_; }
    bool cancel() override {
        client_.intake.release(Hold::Answer);
        if (blocks()) client_.intake.read_again();
        return true;
    }
    bool blocks() const override { return steps_->blocks(); }

private:
    Client& client_;
    const uint64_t slot_;
    const std::unique_ptr<edge::Steps> steps_;
    bool begun_ = false;
};

constexpr Duration kSilence = milliseconds(5);
// A pipeline is refused for at most this long, as an endless one must come from unrelated callers.
constexpr Duration kPipelineMost = seconds(1);
constexpr Duration kAnswersHeld = milliseconds(50);

constexpr std::string_view kSkipped =
    "SKIPPED nothing was done of this command, but commands behind it took effect. Send only this "
    "one again. It was refused with: ";

// Returns true if the command may write. Numbered requests are exempt, as they are safe to resend.
bool writes(const resp::CommandSpec* spec) {
    return !spec || spec->flags & resp::CommandFlags::kWrite || spec->id == CommandId::Exec ||
           (spec->wraps_command() && spec->id != CommandId::AsteriasRequest);
}

void leave_untouched(kv::Command& command) {
    if (!command.is_write() && (!command.keys.empty() || kv::runs_script(command)))
        command.flags |= kv::kNoTouch;
    std::ranges::for_each(command.batch, leave_untouched);
}

bool is_repeated(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Error &&
           errors::is_repeated_by_clients(reply.text.view());
}

bool waits_for_turn(const Slot& slot) { return slot.pending && slot.pending->waits_for_turn(); }

void refuse_waiting(Slot& slot, const std::string& why) {
    if (!waits_for_turn(slot) || !slot.pending->cancel()) return;
    slot.pending.reset();
    slot.reply = edge::error_of(why);
    slot.ready = true;
}

}  // namespace

Replies::Replies(Gateway& gateway, Client& client)
    : gateway_(gateway),
      client_(client),
      reply_bytes_(gateway.options.unsent_bytes_max / kFirstInFlight) {}

bool Replies::keeps_now() const {
    return !client_.mode.silent() && (!empty() || client_.refusals.holds_answers());
}

resp::ReplyWriter Replies::writer_now(Chain& aside) {
    Chain& out = client_.mode.silent() || keeps_now() ? aside : client_.connection->out();
    return {out, client_.version, &gateway_.recorder};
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
    if (client_.tracker) client_.tracker->note_reads(command);
    if (client_.no_touch) [[unlikely]]
        leave_untouched(command);
    held += slot.noted.note_bytes;
    const size_t bytes = execute::bytes_of(command);
    // This comes first, because an answer that is given at once removes the slot.
    sent_bytes_ += slot.sent_bytes = static_cast<uint32_t>(bytes + held);
    // WATCH and a cache hear of later changes only, so a stale value would go unnoticed.
    client_.execute_weighed(static_cast<uint32_t>(next_ - 1), std::move(command), bytes, held,
                            !client_.tracker && !client_.watches());
}

void Replies::begin(std::unique_ptr<edge::Steps> steps, Show show) {
    const bool early = !steps->blocks() && MUTANT(resp_span_out_of_turn);
    Slot& slot = add();
    slot.show = show;
    slot.pending = std::make_unique<InSteps>(client_, next_ - 1, std::move(steps));
    if (size() == 1 || early) slot.pending->on_front();
}

void Replies::complete(uint32_t tag, kv::Reply&& reply, const execute::Listing* listing) {
    const uint64_t slot = first_ + (tag - static_cast<uint32_t>(first_));
    Slot& s = slot == first_ ? slots_.front() : at(slot);
    sent_bytes_ -= std::exchange(s.sent_bytes, 0);
    reply_bytes_ = std::max(reply.content_bytes(), reply_bytes_ - reply_bytes_ / 8);
    if (s.pending) {
        const Pending::Next next = s.pending->take(reply, listing);
        if (next == Pending::Next::Wait && client_.tracker) client_.tracker->write_due();
        if (next == Pending::Next::Wait) return;
        if (next == Pending::Next::Reply) s.pending.reset();
    }
    s.reply = std::move(reply);
    s.ready = true;
    slot == first_ || client_.intake.holds(Hold::Refusal) ? write_ready()
                                                          : client_.intake.regulate();
}

void Replies::on_answer(kv::Reply reply) {
    Slot& slot = slots_.front();
    if (slot.pending)
        slot.pending->asking()->answer = std::move(reply);
    else
        slot.reply = std::move(reply);
    wake(first_);
}

void Replies::wake(uint64_t slot) {
    at(slot).ready = true;
    slot == first_ ? write_ready() : client_.intake.regulate();
}

Chain& Replies::out_for(const Slot& slot) {
    if (!slot.silent) return client_.connection->out();
    nowhere_.clear();
    return nowhere_;
}

resp::ReplyWriter Replies::writer(const Slot& slot) {
    return {out_for(slot), slot.version, &gateway_.recorder};
}

void Replies::write_ready() {
    if (client_.ended) return;
    if (client_.ending) client_.refusals.stop();  // nothing follows
    while (!empty() && slots_.front().ready) {
        Slot& slot = slots_.front();
        if (slot.reply.kind == kv::Reply::Kind::Error && closes_instead(client_, slot.reply))
            return;
        if (!client_.refusals.lets_pass(first_, slot)) break;
        if (slot.pending) {
            slot.ready = slot.pending->write(slot);
            if (!slot.ready) break;
        } else if (slot.raw.empty()) {
            resp::ReplyWriter out = writer(slot);
            [[clang::always_inline]] write_reply(out, slot.reply, slot.show);
        } else {
            release(slot.raw.size());
            out_for(slot).append(slot.raw);
        }
        if (slot.silent) nowhere_.clear();
        if (slot.noted.spec)
            client_.notes.answered(slot.noted, slot.reply.kind == kv::Reply::Kind::Error);
        slots_.pop_front();
        if (++first_ == next_) client_.refusals.on_all_answered(next_);
        if (client_.tracker) client_.tracker->write_due();
    }
    if (Pending* front = front_pending()) front->on_front();
    Intake& intake = client_.intake;
    if (client_.ending && empty() && !intake.holds(Hold::Pause) && !intake.holds(Hold::Exec)) {
        client_.connection->close_after_flush();
        return client_.end();
    }
    // The next answer of the store calls this again, and Session::on_data() checks for itself.
    if (intake.paused() || empty() || !slots_.front().sent_bytes) intake.regulate();
}

void Pushes::release() {
    holding_ = false;
    if (!held_.empty()) client_.connection->out().append(std::exchange(held_, {}).flatten());
}

Chain& Pushes::out() { return holding_ ? held_ : client_.connection->out(); }

void Pushes::enforce_limit() {
    if (client_.connection->unsent() + held_.size() <=
        client_.gateway.options.pubsub_unsent_bytes_max)
        return;
    client_.door.metrics.slow_listeners.add();
    client_.end();
}

// Handles the first reply of a pipeline. Returns false if that command was refused, and its reply
// must wait until the outcomes of the later commands are known and no more of them arrive.
bool Refusals::settle_first() {
    Replies& replies = client_.replies;
    Slot& first = replies.at(replies.first());
    if (first.silent || first.pending || !first.raw.empty() || !is_repeated(first.reply))
        return true;
    client_.intake.hold(Hold::Refusal);
    auto& [next, took_effect] = unsettled_;
    const bool ended = pipeline_end_ != kNoSlot || is_silent();
    const size_t end = std::min(replies.size(), pipeline_end_ - replies.first());
    for (; next < end; ++next) {
        const Slot& s = replies.at(replies.first() + next);
        if (waits_for_turn(s)) continue;
        if (!s.ready) return false;
        const bool done = s.raw.empty() && writes(s.noted.spec) && !is_repeated(s.reply);
        took_effect = took_effect || done;
    }
    const std::string why = first.reply.text.str();
    const bool skipped = took_effect;
    unsettled_ = {};
    client_.intake.release(Hold::Refusal);
    opening_ = kNoSlot;
    if (skipped) {
        first.reply = edge::error_of(std::string(kSkipped) + why);
        return true;
    }
    for (size_t i = 1; i < end; ++i)
        refuse_waiting(replies.at(replies.first() + i), why);
    if (ended) return true;
    refusing_ = Refusing{why, client_.gateway.now(), false};
    client_.after(kSilence, [this] { end_refusing(); });
    return false;
}

void Refusals::on_input() {
    if (!client_.replies.empty() && pipeline_end_ == kNoSlot && is_silent())
        pipeline_end_ = client_.replies.next();
    heard_ = client_.gateway.now();
    unread_ = false;
}

bool Refusals::is_silent() const { return !unread_ && client_.gateway.now() - heard_ >= kSilence; }

void Refusals::end_refusing() {
    if (!refusing_) return;
    const Instant now = client_.gateway.now();
    if (is_silent() || now - refusing_->began >= kPipelineMost) {
        refusing_.reset();
        return client_.replies.write_ready();
    }
    // Send the replies of a long pipeline early, so that there is room to read its rest.
    const bool long_one = now - refusing_->began >= kAnswersHeld ||
                          client_.replies.size() >= client_.gateway.options.pipeline_max;
    if (long_one && !std::exchange(refusing_->answers, true)) client_.replies.write_ready();
    client_.after(kSilence, [this] { end_refusing(); });
}

}  // namespace asterias::edge_resp
