// service/router/near_reads.h: bounded reads on their way to a copy on this node or in its zone. A
// read that no such copy answers soon is given back, and the router sends it to the leader.
// Threading: one shard.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "base/metrics.h"
#include "port/shard.h"
#include "service/router/outlet.h"

namespace asterias::router {

class NearReads {
public:
    struct Read {
        GroupId group;
        NodeId node;
        replica::Freshness freshness;
        uint64_t serial = 0;
        Instant begun, deadline;
        execute::StreamId stream;
        kv::Command command;
        execute::Completion done;  // empty when the read has ended
    };
    // Called once for each read, never inside add(). Without an outcome no copy has answered it.
    using Ended = std::function<void(Read, std::optional<execute::Outcome>)>;

    // The references outlive this object.
    NearReads(port::Shard& shard, NodeId self, Outlet& outlet, Registry& registry, Ended ended);

    void set_zones(const std::map<NodeId, std::string>& zones);
    // The node to ask, or 0 if no near one may have a copy. `members` are in the order of trying.
    NodeId nearest(GroupId group, const std::vector<NodeId>& members) const;
    void add(Read read) { reads_.push_back(std::move(read)); }
    void send();
    void on_answer(replica::Answered answered);
    void on_peer_down(NodeId peer);
    void tick();
    size_t size() const { return reads_.size(); }

private:
    void end(uint64_t ticket, std::optional<execute::Outcome> outcome);
    void pass_over(const Read& read, Duration time);

    port::Shard& shard_;
    const NodeId self_;
    Outlet& outlet_;
    const Ended ended_;
    std::vector<NodeId> neighbours_;  // the other nodes of this zone, ascending
    std::map<std::pair<GroupId, NodeId>, Instant> passed_over_;  // until then
    std::deque<Read> reads_;
    uint64_t first_ticket_ = 1, first_unsent_ = 1;
    Counter &served_, &forwarded_;
};

}  // namespace asterias::router
