#include "edge/dashboard/gap_probe.h"

#include <algorithm>

namespace asterias::dashboard {
namespace {
constexpr Duration kPause = milliseconds(50);
constexpr Duration kWindow = milliseconds(1100);  // a sample may be a little late
constexpr Duration kWanted = seconds(3);
constexpr execute::StreamId kStream{~uint64_t{1}};  // of no connection
}  // namespace

Duration GapProbe::measure() {
    const Instant now = shard_.clock().now();
    wanted_until_ = now + kWanted;
    if (!running_ && !stopped_) read();
    std::erase_if(waits_, [&](const auto& wait) { return now - wait.first > kWindow; });
    Duration longest = now - waiting_since_.value_or(now);
    for (const auto& [end, wait] : waits_)
        longest = std::max(longest, wait);
    return longest;
}

void GapProbe::stop() {
    stopped_ = true;
    shard_.timers().cancel(timer_);
}

void GapProbe::read() {
    const Instant now = shard_.clock().now();
    running_ = now < wanted_until_;
    if (!running_) return waiting_since_.reset();
    waiting_since_ = waiting_since_.value_or(now);
    const router::Keyspace& keyspace = router_.catalogue().keyspaces.front();
    execute::Request request;
    request.command.op = kv::Op::Exists;
    request.command.keys.emplace_back();
    request.command.keyspace = keyspace.id;
    request.stream = kStream;
    request.remaining = seconds(3600);  // a timeout would be counted as the error of a client
    router_.execute_in(keyspace.group, std::move(request), [this](const execute::Outcome& outcome) {
        if (!stopped_) on_answer(static_cast<bool>(outcome.evidence.leader));
    });
}

void GapProbe::on_answer(bool served) {
    const Instant now = shard_.clock().now();
    if (served) waits_.emplace_back(now, now - std::exchange(waiting_since_, {}).value_or(now));
    timer_ = shard_.timers().after(kPause, [this] { read(); });
}

}  // namespace asterias::dashboard
