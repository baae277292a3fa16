#include "service/cluster/health/status.h"

#include "service/cluster/calls.h"
#include "service/cluster/health/findings.h"
#include "service/cluster/membership/copies.h"

namespace asterias::node {
namespace {

admin::NodeStatus::Group group_status(const replica::Status& g, const catalogue::Catalogue& known,
                                      const std::vector<NodeId>& reached) {
    const raft::Membership& m = g.raft.membership;
    admin::NodeStatus::Group out;
    out.group = g.group.value;
    out.keyspace = keyspace_name(known, g.group);
    out.role = g.stopped ? "stopped" : raft::to_string(g.raft.role);
    out.leader = g.raft.leader.value;
    out.term = g.raft.term.value;
    out.commit = g.raft.commit.value;
    out.applied = g.raft.applied.value;
    out.last = g.raft.last.value;
    out.queued = g.queued;
    out.proposed = g.proposed;
    out.membership = raft::describe(m);
    if (!g.stopped && !m.voters.empty()) {
        const Copies copies = copies_of(m, wanted_copies(known, g.group));
        out.copies = copies.data;
        out.wanted = copies.wanted;
        out.heard = copies_heard(g.raft, reached);
        if (copies.below())
            out.below = describe(copies) +
                        ". Next: " + way_to_more(out.keyspace, could_hold_one(m, known, reached));
    }
    out.bytes = g.bytes;
    if (g.stopped) out.why = g.stopped_why;
    if (!g.damage.empty()) out.damage = g.damage;
    for (const auto& peer : g.raft.peers)
        out.peers.push_back({peer.member.node.value, peer.match.value, peer.recently_heard});
    return out;
}

}  // namespace

port::Task<admin::NodeStatus> node_status(ClusterAccess& access) {
    const auto shards = co_await access.status();
    const CataloguePtr known = access.catalogue();
    admin::NodeStatus out;
    out.cluster = to_string(access.identity().founding.cluster);
    out.node = access.self().value;
    out.incarnation = count_of(access.identity().incarnation);
    for (const catalogue::Member& m : known->nodes) {
        admin::NodeStatus::Member member{m.node.value, m.peer.describe(), m.door.describe()};
        const Contact contact = contact_with(shards, m.node);
        if (m.node != access.self()) {
            member.connected = contact.connected;
            member.since = since(contact.since, access.shard().clock().wall());
        }
        if (contact.through) member.through = contact.through.value;
        member.state = word_of(m.state);
        member.zone = m.zone;
        out.members.push_back(std::move(member));
    }
    const auto reached = connected_nodes(shards, access.self());
    for (const ShardStatus& shard : shards) {
        for (const replica::Status& group : shard.groups)
            out.groups.push_back(group_status(group, *known, reached));
        out.shards.push_back(
            {.shard = out.shards.size(),
             .journal_bytes = shard.journal.bytes,
             .journal_segments = shard.journal.segments,
             .last_sync_us = static_cast<uint64_t>(shard.journal.last_sync / microseconds(1)),
             .in_flight = shard.in_flight});
    }
    co_return out;
}

port::Task<admin::Endpoints> http_endpoints(ClusterAccess& access) {
    const auto members = co_await access.reachable();
    const auto answers = co_await access.call_all(members, kHttp, {}, seconds(1));
    admin::Endpoints out;
    for (size_t i = 0; i < members.size(); ++i)
        if (answers[i] && !answers[i]->empty())
            out.nodes.push_back({members[i].node.value, answers[i]->str()});
    co_return out;
}

}  // namespace asterias::node
