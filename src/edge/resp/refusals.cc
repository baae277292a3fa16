#include "edge/resp/refusals.h"

#include <algorithm>

#include "edge/resp/client.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_resp {

using resp::CommandId;

namespace {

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
