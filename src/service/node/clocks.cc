#include "service/node/clocks.h"

#include <algorithm>

#include "service/node/calls.h"
#include "service/node/findings.h"
#include "service/node/node.h"

namespace asterias::node {
namespace {

constexpr Duration kAskEvery = seconds(10);
constexpr Duration kAskSoon = milliseconds(500);  // until everybody who is connected answered
constexpr Duration kClocksAnswerTime = seconds(1);
// What took longer tells the time too roughly.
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
    Clocks clocks;
    clocks.known = all.size() > 2 && 2 * static_cast<size_t>(agree) > all.size();
    clocks.ahead = all.size() == 2 ? -ahead.begin()->second : -median;
    for (const auto& [node, d] : ahead)
        if (d - median <= kClockOff && median - d <= kClockOff) clocks.right.push_back(node);
    return clocks;
}

// ------------------------------------------------------------------------------- the node

port::Task<std::optional<Duration>> Node::ask_clock(catalogue::Member member) {
    const auto& clock = shards_[0]->clock();
    const Instant asked = clock.now();
    const WallTime before = clock.wall();
    const auto answer = co_await access_.call(member, kClock, {}, kClocksAnswerTime);
    const Duration took = clock.now() - asked;
    if (!answer || took > kRoundMost) co_return std::nullopt;
    wire::Reader in(*answer);
    const auto micros = static_cast<int64_t>(in.u64());
    if (!in.ok()) co_return std::nullopt;
    co_return microseconds(micros - before.micros) - took / 2;
}

port::Task<> Node::mind_clocks() {
    Instant next = shards_[0]->clock().now();
    while (!access_.closing()) {
        co_await access_.pause(kAskSoon);
        if (access_.closing() || shards_[0]->clock().now() < next) continue;
        const auto members = co_await access_.reachable();
        std::map<NodeId, Duration> ahead;
        bool all = true;
        for (const catalogue::Member& member : members) {
            if (access_.closing()) co_return;
            if (member.node == identity_.node) continue;
            if (const auto found = co_await ask_clock(member))
                ahead[member.node] = *found;
            else
                all = false;
        }
        if (access_.closing()) co_return;
        if (all && !ahead.empty()) next = shards_[0]->clock().now() + kAskEvery;
        heed_clocks(judge_clocks(ahead));
    }
}

void Node::heed_clocks(Clocks clocks) {
    if (clocks.off() != clocks_.off())
        log_.warn(clocks.off() ? "the clock of this node is " + describe_ahead(clocks.ahead)
                               : std::string("the clock of this node agrees with the others"));
    clocks_ = std::move(clocks);
    for (size_t i = 0; i < members_.size(); ++i)
        shards_[0]->submit(shards_[i]->id(), [member = members_[i].get(), c = clocks_]() mutable {
            member->heed_clocks(std::move(c));
        });
}

// ------------------------------------------------------------------------------- a shard

void NodeShard::heed_clocks(Clocks clocks) { clocks_ = std::move(clocks); }

// To the copy that has the most of the log, of those with a right clock that are up.
void NodeShard::hand_over_for_clock() {
    for (auto& [group, replica] : replicas_) {
        const auto status = replica->status();
        const raft::Status& s = status.raft;
        if (s.role != raft::Role::Leader || s.transferring_to || status.stopped) continue;
        const raft::Status::Peer* best = nullptr;
        for (const auto& peer : s.peers) {
            const bool fit = peer.recently_heard && !peer.member.witness && !peer.needs_snapshot &&
                             s.membership.votes(peer.member.replica) &&
                             std::ranges::binary_search(clocks_.right, peer.member.node);
            if (fit && (!best || peer.match > best->match)) best = &peer;
        }
        if (best) replica->transfer(best->member.node);
    }
}

}  // namespace asterias::node
