#include "lab/world/raft_member.h"

namespace asterias::lab {
namespace {

raft::Config config_of(NodeId self, const peer::Members& members) {
    raft::Config config{.group = GroupId(1), .self = ReplicaId(self.value)};
    for (const NodeId member : members)
        config.membership.voters.push_back({ReplicaId(member.value), member});
    config.membership.last_replica = ReplicaId(members.size());
    return config;
}

}  // namespace

RaftMember::RaftMember(Network& net, NodeId self, raft::Recovered durable)
    : Sender(self),
      net_(net),
      durable_(std::move(durable)),
      core_(config_of(self, net.members()), durable_, net.prng().split(), now()) {}

void RaftMember::propose(const peer::Value& value) {
    core_.propose(now(), raft::EntryKind::Effects, Bytes::copy(value));
    drain();
}

void RaftMember::step(raft::Event event) {
    core_.step({now(), std::move(event)});
    drain();
}

void RaftMember::drain() {
    while (core_.has_output()) {
        const raft::Output output = core_.take_output();
        if (output.hard_state) durable_.hard_state = *output.hard_state;
        for (const raft::Entry& entry : output.append) {
            durable_.entries.resize(entry.index.prev().value);
            durable_.entries.push_back(entry);
        }
        for (const Message& message : output.messages)
            send(NodeId(message.to.value), message);
        for (const raft::Entry& entry : output.committed)
            if (entry.kind == raft::EntryKind::Effects) delivered_.push_back(entry.payload.str());
        if (output.persist_id) core_.step({now(), raft::Persisted{output.persist_id}});
        if (!output.committed.empty())
            core_.step({now(), raft::Applied{output.committed.back().index}});
    }
}

std::string_view RaftMember::kind_of(const Message& message) {
    constexpr std::string_view kNames[] = {
        "vote request",    "vote",        "append",  "appended",   "heartbeat",
        "heartbeat reply", "timeout now", "removed", "read index", "read index reply"};
    static_assert(std::size(kNames) == std::variant_size_v<raft::MessageBody>);
    return kNames[message.body.index()];
}

}  // namespace asterias::lab
