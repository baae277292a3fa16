#include "service/cluster/balancer/report.h"

#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {

Bytes encode(const NodeReport& r) {
    wire::Writer out;
    out.u64(r.cluster.value).varint(r.node.value).varint(r.generation).varint(r.room);
    out.u8(r.may_lead).u8(r.transferred).varint(r.groups.size());
    for (const auto& [group, term, membership, g] : r.groups) {
        out.varint(group.value).varint(term.value).varint(membership.value).u8(g.changing);
        out.varint(g.learner.value).varint(g.retiring.value);
        out.varint(g.bytes).varint(g.sent).varint(g.load).varint(g.voters.size());
        for (const placement::Voter& voter : g.voters)
            out.varint(voter.node.value).u8(voter.heard).u8(voter.witness);
    }
    return out.take();
}

Result<NodeReport> decode_report(const Bytes& bytes) {
    wire::Reader in(bytes);
    NodeReport r{ClusterId(in.u64()), NodeId(in.varint()), in.varint(),
                 in.varint(),         in.u8() != 0,        in.u8() != 0};
    for (uint64_t groups = in.varint(); groups > 0 && in.ok(); --groups) {
        LedGroup led{GroupId(in.varint()),
                     Term(in.varint()),
                     LogIndex(in.varint()),
                     {.leader = r.node,
                      .changing = in.u8() != 0,
                      .learner = NodeId(in.varint()),
                      .retiring = NodeId(in.varint()),
                      .bytes = in.varint(),
                      .sent = in.varint(),
                      .load = in.varint()}};
        for (uint64_t voters = in.varint(); voters > 0 && in.ok(); --voters)
            led.report.voters.push_back({NodeId(in.varint()), in.u8() != 0, in.u8() != 0});
        r.groups.push_back(std::move(led));
    }
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "the report of a node is invalid");
    return r;
}

}  // namespace asterias::node
