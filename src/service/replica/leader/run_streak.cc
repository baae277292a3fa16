#include "service/replica/leader/run_streak.h"

#include "core/store/calls.h"

namespace asterias::replica {
namespace {

// A streak counts as one command against command-work-max, and cannot be spread over rounds.
constexpr size_t kStreakValuesMost = 512, kStreakBytesMost = size_t{96} * 1024;
constexpr size_t kSequenceBytes = 10;

bool is_plain_call(const kv::Command& command) {
    return command.op == kv::Op::Call && command.keys.size() == 1 && command.fence.empty() &&
           command.request.client.empty() && command.trace.empty();
}

}  // namespace

bool RunStreak::begin(const Incoming& head, Instant now) {
    if (head.rest.empty() || !head.sequence || !is_plain_call(*head.command)) return false;
    const kv::CallRow* row = kv::find_call(head.command->number);
    if (!row || row->unnamed_keys) return false;
    head_ = &head;
    now_ = now;
    sequence_ = head.sequence;
    values_least_ = row->least.values;
    values_ = bytes_ = 0;
    return continues();
}

void RunStreak::end() {
    taken_ = logged_bytes_ = 0;
    replies_.clear();
}

bool RunStreak::continues() const {
    if (taken_ == head_->rest.size() || values_ >= kStreakValuesMost ||
        bytes_ + logged_bytes_ >= kStreakBytesMost)
        return false;
    const Forwarded& next = head_->rest[taken_];
    const kv::Command &first = *head_->command, &command = next.command;
    return is_plain_call(command) && command.number == first.number &&
           command.keys[0] == first.keys[0] && command.database == first.database &&
           command.keyspace == first.keyspace && command.values.size() >= values_least_ &&
           next.sequence > sequence_ && now_ <= head_->deadline_of(next);
}

const std::vector<Bytes>* RunStreak::next() {
    if (!continues()) return nullptr;
    const Forwarded& next = head_->rest[taken_++];
    sequence_ = next.sequence;
    values_ += next.command.values.size();
    bytes_ += next.bytes;
    return &next.command.values;
}

void RunStreak::answer(kv::Reply&& reply) {
    logged_bytes_ += kSequenceBytes + reply.content_bytes();
    replies_.push_back(std::move(reply));
}

}  // namespace asterias::replica
