#include "service/cluster/balancer/report.h"

namespace asterias::node {

Bytes encode(const NodeReport& r) {
    wire::Writer out;
    members::write_member(out.u64(r.cluster.value), r);
    return out.take();
}

Result<NodeReport> decode_report(const Bytes& bytes) {
    wire::Reader in(bytes);
    NodeReport r{ClusterId(in.u64())};
    members::read_member(in, r);
    for (LedGroup& led : r.groups)
        led.report.leader = r.node;
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "the report of a node is invalid");
    return r;
}

}  // namespace asterias::node
