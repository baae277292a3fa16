#include "service/router/near_reads.h"

#include <algorithm>

namespace asterias::router {
namespace {
constexpr Duration kNearTimeout = milliseconds(250);
// How long a node is skipped after it had no replica, and after it failed to answer.
constexpr Duration kWithoutCopy = seconds(10), kAfterSilence = seconds(1);
}  // namespace

NearReads::NearReads(port::Shard& shard, NodeId self, Outlet& outlet, Registry& registry,
                     Ended ended)
    : shard_(shard),
      self_(self),
      outlet_(outlet),
      ended_(std::move(ended)),
      served_(
          registry.counter("asterias_router_bounded_reads_total",
                           "Bounded reads that a replica on this node or in its zone answered.")),
      forwarded_(registry.counter(
          "asterias_router_bounded_forwarded_total",
          "Bounded reads forwarded to the leader, because no nearby replica could guarantee the "
          "bound.")) {}

void NearReads::set_zones(const std::map<NodeId, std::string>& zones) {
    neighbours_.clear();
    const auto own = zones.find(self_);
    for (const auto& [node, zone] : zones)
        if (own != zones.end() && node != self_ && zone == own->second) neighbours_.push_back(node);
}

// Each gateway starts its search at a different founding node, which spreads the reads.
NodeId NearReads::nearest(GroupId group, const std::vector<NodeId>& members) const {
    if (!passed_over_.contains({group, self_})) return self_;
    const size_t founders = std::min<size_t>(members.size(), 3);
    for (size_t i = 0; i < members.size(); ++i) {
        const NodeId node = members[i < founders ? (i + self_.value) % founders : i];
        if (std::ranges::binary_search(neighbours_, node) && !passed_over_.contains({group, node}))
            return node;
    }
    return {};
}

void NearReads::send() {
    std::map<std::pair<GroupId, NodeId>, std::vector<Departure>> frames;
    first_unsent_ = std::max(first_unsent_, first_ticket_);
    for (; first_unsent_ < first_ticket_ + reads_.size(); ++first_unsent_) {
        const Read& read = reads_[first_unsent_ - first_ticket_];
        if (!read.done) continue;
        frames[{read.group, read.node}].push_back({first_unsent_, 0, kNearTimeout / milliseconds(1),
                                                   &read.command, read.stream, read.freshness});
    }
    for (const auto& [to, departures] : frames) {
        if (outlet_.forward(to.second, {to.first, shard_.id(), replica::kNearEpoch}, departures))
            continue;
        passed_over_[to] = shard_.clock().now() + kAfterSilence;
        for (const Departure& departure : departures)
            end(departure.ticket, std::nullopt);
    }
}

void NearReads::pass_over(const Read& read, Duration time) {
    passed_over_[{read.group, read.node}] = shard_.clock().now() + time;
}

void NearReads::end(uint64_t ticket, std::optional<execute::Outcome> outcome) {
    Read read = std::exchange(reads_[ticket - first_ticket_], {});
    for (; !reads_.empty() && !reads_.front().done; ++first_ticket_)
        reads_.pop_front();
    (outcome ? served_ : forwarded_).add();
    ended_(std::move(read), std::move(outcome));
}

void NearReads::on_answer(replica::Answered answered) {
    if (answered.ticket < first_ticket_ || answered.ticket >= first_ticket_ + reads_.size()) return;
    const Read& read = reads_[answered.ticket - first_ticket_];
    if (!read.done) return;
    replica::Answer& answer = answered.answer;
    if (answer.kind == replica::Answer::Kind::NotLeader) pass_over(read, kWithoutCopy);
    if (answer.kind != replica::Answer::Kind::Done) return end(answered.ticket, std::nullopt);
    end(answered.ticket, execute::Outcome{std::move(answer.reply),
                                          {.leader = read.node,
                                           .term = answer.term,
                                           .index = answer.index,
                                           .durable = true,
                                           .group = read.group,
                                           .is_bounded = true,
                                           .age_ms = answer.age_ms,
                                           .lag = answer.lag}});
}

void NearReads::on_peer_down(NodeId peer) {
    const uint64_t last = first_ticket_ + reads_.size();
    for (uint64_t ticket = first_ticket_; ticket < last; ++ticket)
        if (ticket >= first_ticket_ && reads_[ticket - first_ticket_].node == peer)
            end(ticket, std::nullopt);
}

void NearReads::tick() {
    const Instant now = shard_.clock().now();
    std::erase_if(passed_over_, [now](const auto& entry) { return entry.second <= now; });
    while (!reads_.empty() &&
           now >= std::min(reads_.front().begun + kNearTimeout, reads_.front().deadline)) {
        if (reads_.front().node != self_) pass_over(reads_.front(), kAfterSilence);
        end(first_ticket_, std::nullopt);
    }
}

}  // namespace asterias::router
