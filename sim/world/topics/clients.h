// sim/world/topics/clients.h: all clients of the Kafka port in a run (`world topics=N`). There are
// N idempotent producers, N transactional ones, N members of a classic group, and N + 1 members of
// a group of the consumer protocol. If nodes join, the topic gets half of its partitions only
// during the run.
#pragma once

#include "sim/world/cluster.h"
#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {

// It outlives the cluster, whose machines refer to it.
class TopicClients {
public:
    explicit TopicClients(Observations& seen) : books_{seen} {}

    void start(Cluster& cluster, uint64_t each);
    bool has_log() const { return books_.ends.size() == kSimPartitions; }
    // Empty once the log is read, the classic group has committed its end, and each partition has
    // an owner in the other group.
    std::string missing() const;
    const TopicBooks& books() const { return books_; }

private:
    template <typename Role>
    void add(Cluster& cluster);

    TopicBooks books_;
    uint64_t machines_ = 0;
};

}  // namespace asterias::sim
