// The node's answer to `asterias status`: gathered from its shards, printed as JSON.
#include <algorithm>

#include "service/node/calls.h"
#include "service/node/copies.h"
#include "service/node/findings.h"
#include "service/node/json.h"
#include "service/node/keyspaces.h"
#include "service/node/node.h"
#include "wire/writer.h"

namespace asterias::node {
namespace {

std::string group_json(const replica::Status& g, const catalogue::Catalogue& catalogue,
                       const std::vector<NodeId>& reached) {
    std::string out =
        "{\"group\":" + number(g.group.value) +
        ",\"keyspace\":" + quoted(keyspace_name(catalogue, g.group)) +
        ",\"role\":" + quoted(g.stopped ? "stopped" : raft::to_string(g.raft.role)) +
        ",\"leader\":" + number(g.raft.leader.value) + ",\"term\":" + number(g.raft.term.value) +
        ",\"commit\":" + number(g.raft.commit.value) +
        ",\"applied\":" + number(g.raft.applied.value) + ",\"last\":" + number(g.raft.last.value) +
        ",\"queued\":" + number(g.queued) + ",\"proposed\":" + number(g.proposed);
    out += ",\"membership\":" + quoted(raft::describe(g.raft.membership));
    const raft::Membership& m = g.raft.membership;
    if (!g.stopped && !m.voters.empty()) {
        const Copies copies = copies_of(m, wanted_copies(catalogue, g.group));
        out += ",\"copies\":" + number(copies.data) + ",\"wanted\":" + number(copies.wanted) +
               ",\"heard\":" + number(copies_heard(g.raft, reached));
        if (copies.below())
            out += ",\"below\":" + quoted(describe(copies) + ". Next: " +
                                          way_to_more(keyspace_name(catalogue, g.group),
                                                      could_hold_one(m, catalogue, reached)));
    }
    if (g.bytes) out += ",\"bytes\":" + number(*g.bytes);
    if (g.stopped) out += ",\"why\":" + quoted(g.stopped_why);
    if (!g.damage.empty()) out += ",\"damage\":" + quoted(g.damage);
    out += ",\"peers\":[";
    for (size_t i = 0; i < g.raft.peers.size(); ++i) {
        const auto& p = g.raft.peers[i];
        out += std::string(i ? "," : "") + "{\"node\":" + number(p.member.node.value) +
               ",\"match\":" + number(p.match.value) +
               ",\"heard\":" + (p.recently_heard ? "true" : "false") + "}";
    }
    return out + "]}";
}

}  // namespace

port::Task<std::string> Node::status_json() {
    const auto all = co_await status();
    const auto& founding = identity_.founding;
    const auto& catalogue = keyspaces();
    std::string out = "{\"cluster\":" + quoted(to_string(founding.cluster)) +
                      ",\"node\":" + number(identity_.node.value) +
                      ",\"incarnation\":" + number(count_of(identity_.incarnation)) +
                      ",\"members\":[";
    for (size_t i = 0; i < catalogue.nodes.size(); ++i) {
        const auto& m = catalogue.nodes[i];
        out += std::string(i ? "," : "") + "{\"node\":" + number(m.node.value) +
               ",\"peer\":" + quoted(m.peer.describe()) + ",\"door\":" + quoted(m.door.describe());
        const Contact contact = contact_with(all, m.node);
        if (m.node != identity_.node)
            out += std::string(",\"connected\":") + (contact.connected ? "true" : "false") +
                   ",\"since\":" + quoted(since(contact.since, shards_[0]->clock().wall()));
        if (contact.through) out += ",\"through\":" + number(contact.through.value);
        out += ",\"state\":" + quoted(word_of(m.state)) + ",\"zone\":" + quoted(m.zone) + "}";
    }
    out += "],\"groups\":[";
    const auto reached = connected_nodes(all, identity_.node);
    bool first = true;
    for (const auto& shard : all)
        for (const auto& g : shard.groups) {
            out += (std::exchange(first, false) ? "" : ",") + group_json(g, catalogue, reached);
        }
    out += "],\"shards\":[";
    for (size_t i = 0; i < all.size(); ++i)
        out += std::string(i ? "," : "") + "{\"shard\":" + number(i) +
               ",\"journal_bytes\":" + number(all[i].journal.bytes) +
               ",\"journal_segments\":" + number(all[i].journal.segments) + ",\"last_sync_us\":" +
               number(static_cast<uint64_t>(all[i].journal.last_sync.count() / 1000)) +
               ",\"in_flight\":" + number(all[i].in_flight) + "}";
    co_return out + "]}";
}

port::Task<Result<Bytes>> Node::fetch_cursor(uint64_t node, int bits, uint64_t cursor) {
    const catalogue::Member* keeper = nullptr;
    for (const auto& member : keyspaces().nodes)
        if (member.node != identity_.node && ((member.node.value ^ node) << (64 - bits)) == 0)
            keeper = &member;
    if (!keeper) co_return fail(Errc::NotFound, "no other node has this cursor");
    wire::Writer payload(8);
    payload.u64(cursor);
    auto found = co_await access_.call(*keeper, kCursor, payload.take(), seconds(1));
    if (found || found.error().code == Errc::NotFound) co_return found;
    co_return fail(Errc::Unavailable, found.error().describe());
}

port::Task<std::string> Node::nodes_json() {
    const auto members = co_await access_.reachable();
    const auto answers = co_await access_.call_all(members, kHttp, {}, seconds(1));
    std::vector<std::string> nodes;
    for (size_t i = 0; i < members.size(); ++i)
        if (answers[i] && !answers[i]->empty())
            nodes.push_back("{\"node\":" + number(members[i].node.value) +
                            ",\"http\":" + quoted(answers[i]->str()) + "}");
    co_return "{\"nodes\":" + array(nodes) + "}";
}

}  // namespace asterias::node
