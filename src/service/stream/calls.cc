#include "service/stream/calls.h"

#include "service/node/shard/link_calls.h"
#include "service/node/shard/node_shard.h"
#include "service/replica/modes/near_reader.h"

namespace asterias::stream {

port::Task<Result<Bytes>> call_node(node::ClusterAccess& access, NodeId to, rpc::Lane lane,
                                    std::string_view name, Bytes payload, Duration within) {
    if (access.closing()) co_return node_stops();
    if (to == access.self()) {
        const catalogue::Member self{.node = to};
        co_return co_await access.call(self, name, std::move(payload), within);
    }
    node::NodeShard& first = access.first();
    if (first.replicas().suspects(to) && !first.peers().is_relayed(to))
        co_return fail(Errc::Unavailable, "node " + to_string(to) + " does not respond");
    auto answer = co_await first.link_calls().call(to, lane, name, std::move(payload), within);
    if (access.closing()) co_return node_stops();
    if (!answer && answer.error().code == Errc::Closed)
        co_return fail(Errc::Unavailable, "node " + to_string(to) + " is stopping");
    co_return answer;
}

port::Task<> look_for_leader(node::ClusterAccess& access, GroupId group) {
    kv::Command question = replica::position_question(catalogue::keyspace_of(group), {});
    co_await access.ask(group, std::move(question), seconds(1));
}

}  // namespace asterias::stream
