#include "service/cluster/health/clocks.h"

#include <algorithm>

#include "service/cluster/calls.h"
#include "service/cluster/health/findings.h"
#include "service/node/shard/link_calls.h"
#include "service/node/shard/node_shard.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {
namespace {

constexpr Duration kAskEvery = seconds(10);
constexpr Duration kAskSoon = milliseconds(500);  // used until all connected nodes have answered
constexpr Duration kClocksAnswerTime = seconds(1);
// A reply with a longer round trip is ignored, because its clock reading is too imprecise.
constexpr Duration kRoundMost = milliseconds(400);

}  // namespace

Clocks judge_clocks(const std::map<NodeId, Duration>& ahead) {
    std::vector<Duration> all{Duration::zero()};
    for (const auto& [node, d] : ahead)
        all.push_back(d);
    std::ranges::sort(all);
    const Duration median = all[all.size() / 2];
    const auto agree = std::ranges::count_if(
        all, [&](Duration d) { return d - median <= kClockOff && median - d <= kClockOff; });
    Clocks clocks{.earliest = all[(all.size() - 1) / 2], .latest = median};
    clocks.known = all.size() > 2 && 2 * static_cast<size_t>(agree) > all.size();
    clocks.ahead = all.size() == 2 ? -ahead.begin()->second : -median;
    for (const auto& [node, d] : ahead)
        if (d - median <= kClockOff && median - d <= kClockOff) clocks.right.push_back(node);
    return clocks;
}

port::Task<std::optional<Duration>> ClockWatch::ask(catalogue::Member member, WallTime own,
                                                    Instant at) {
    const auto& clock = access_.shard().clock();
    const Instant asked = clock.now();
    // Between regions, the round trips that open a connection would spoil the reading.
    const Duration distance = access_.round_trip(member.node);
    auto asking = distance == Duration()
                      ? access_.call(member, kClock, {}, kClocksAnswerTime)
                      : access_.first().link_calls().call(member.node, rpc::Lane::Normal, kClock,
                                                          {}, kClocksAnswerTime + distance);
    const auto answer = co_await std::move(asking);
    const Duration took = clock.now() - asked;
    if (!answer || took > kRoundMost + distance) co_return std::nullopt;
    wire::Reader in(*answer);
    const auto micros = static_cast<int64_t>(in.u64());
    if (!in.ok()) co_return std::nullopt;
    co_return microseconds(micros - own.micros) - (asked - at) - took / 2;
}

port::Task<> ClockWatch::run() {
    Instant next = access_.now();
    while (!access_.closing()) {
        co_await access_.pause(kAskSoon);
        if (access_.closing() || access_.now() < next) continue;
        const auto members = co_await access_.reachable();
        const Instant began = access_.now();
        const WallTime wall = access_.wall();
        std::map<NodeId, Duration> ahead;
        bool all = true;
        for (const catalogue::Member& member : members) {
            if (access_.closing()) co_return;
            if (member.node == access_.self()) continue;
            if (const auto found = co_await ask(member, wall, began))
                ahead[member.node] = *found;
            else
                all = false;
        }
        if (access_.closing()) co_return;
        if (all && !ahead.empty()) next = access_.now() + kAskEvery;
        take(judge_clocks(ahead));
        if (!ahead.empty() || access_.catalogue()->nodes.size() == 1) share_time(wall, began);
    }
}

void ClockWatch::take(Clocks clocks) {
    if (clocks.off() != clocks_.off())
        log_.warn(clocks.off() ? "the clock of this node is " + describe_ahead(clocks.ahead)
                               : std::string("the clock of this node agrees with the others"));
    clocks_ = std::move(clocks);
    const std::vector<NodeId> better = clocks_.wrong() ? clocks_.right : std::vector<NodeId>();
    access_.on_every_shard([better](NodeShard& shard) { shard.prefer_leaders(better); });
}

void ClockWatch::share_time(WallTime own, Instant at) {
    const auto ms_at = [own](Duration ahead) {
        return (microseconds(own.micros) + ahead) / milliseconds(1);
    };
    const kv::AgreedTime time{ms_at(clocks_.earliest), ms_at(clocks_.latest)};
    access_.on_every_shard([time, at](NodeShard& shard) { shard.set_agreed_time(time, at); });
}

Bytes ClockWatch::answer() const {
    wire::Writer out(8);
    out.u64(static_cast<uint64_t>(access_.wall().micros));
    return out.take();
}

}  // namespace asterias::node
