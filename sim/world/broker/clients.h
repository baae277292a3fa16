// sim/world/broker/clients.h: all clients of queues in a run (`world brokers=N`). There are N of
// each kind that roams, and one keeper for each node.
#pragma once

#include "sim/world/broker/amqp_roles.h"
#include "sim/world/broker/resp_roles.h"
#include "sim/world/cluster.h"

namespace asterias::sim {

// It outlives the cluster, whose machines refer to it.
class BrokerClients {
public:
    explicit BrokerClients(Observations& seen) : books_{seen} {}

    void start(Cluster& cluster, uint64_t each, uint64_t shards);
    // Empty once the clients have stopped, the queues are empty and the accounts are read.
    std::string missing() const;
    // For `expect returns`. Each node must have lost a consumer that held a message, and no
    // node may have ended a connection itself.
    std::string late_return(Duration within) const;
    // Even a consumer that finds no message writes to the log, so the groups rest only after this.
    void rest() { books_.is_closed = true; }
    const Books& books() const { return books_; }

private:
    template <typename Role>
    std::weak_ptr<Role> add(Cluster& cluster, std::vector<port::Address> doors);

    Books books_;
    std::vector<std::weak_ptr<AmqpPublisher>> publishers_;
    std::vector<std::weak_ptr<AmqpKeeper>> keepers_;
    std::vector<std::weak_ptr<QueueWorker>> workers_;
    std::weak_ptr<QueueAuditor> auditor_;
    uint64_t machines_ = 0;
};

}  // namespace asterias::sim
