// lab/world/ring_cluster.h: a quorum ring on a network, with clients. Threading: none; one owner.
#pragma once

#include "lab/protocols/dynamo/quorum.h"
#include "lab/world/swarm.h"

namespace asterias::lab {

std::shared_ptr<const quorum::Ring> ring_of(const peer::Members& members);

class RingCluster {
public:
    using Done = std::function<void(const quorum::Answer&)>;

    // Without a ring in `config`, all members form it. `net` outlives the cluster.
    RingCluster(Network& net, quorum::Config config);

    void begin_put(NodeId at, const quorum::Put& put, Done done);
    // These run the network until the member, which is up, has answered.
    quorum::Answer put(NodeId at, const quorum::Put& put);
    quorum::Answer get(NodeId at, const quorum::Get& get);

    void restart(NodeId member, quorum::Durable disk);
    void place(const quorum::Placement& placement);

    peer::Members owners(const quorum::Key& key) const { return config_.placement.owners(key); }
    const quorum::Durable& disk(NodeId member) const { return swarm_[member].durable(); }
    quorum::Versions copy(NodeId member, const quorum::Key& key) const;

private:
    quorum::Core boot(NodeId member, quorum::Durable disk);
    void observe(quorum::Core& core);
    quorum::Answer await(NodeId at, const std::function<quorum::RequestId(quorum::Core&)>& begin);

    Network& net_;
    quorum::Config config_;
    std::map<std::pair<NodeId, quorum::RequestId>, Done> waiting_;
    Swarm<quorum::Core> swarm_;
};

}  // namespace asterias::lab
