// edge/kafka/cluster/brokers.h: the nodes that have a Kafka port and are up. The ID of a broker is
// the number of its node. Threading: one shard.
#pragma once

#include "edge/kafka/options.h"
#include "edge/kafka/store.h"

namespace asterias::edge_kafka {

struct Broker {
    int32_t id = -1;
    port::Address address{};
};

class Brokers {
public:
    // The references outlive it.
    Brokers(edge::Gateway& gateway, const Options& options, KafkaNotifications& kafka_notifications)
        : gateway_(gateway), options_(options), notifications_(kafka_notifications) {}

    // Ascending, and never without this node. It waits briefly for a new survey if the last one is
    // old, or if that `is_urgent`.
    port::Task<std::vector<Broker>> list(bool is_urgent = false);
    // What the nodes have said. It keeps the earlier answer of a node that was slow.
    const Survey& survey() const { return survey_; }
    // The nodes to which this node has no connection.
    std::vector<int32_t> unreachable() const;
    // If this node is in a minority, the brokers that it cannot reach, as far as it knows them.
    std::vector<Broker> beyond_reach() const;
    // The brokers that this node has lost a moment ago. Metadata still names them, as Kafka does.
    // librdkafka 2.14 hangs in a transaction if its coordinator vanishes before it knows the next.
    std::vector<Broker> just_lost();
    // Gives the brokers the addresses at which the client reaches them, and omits those that it
    // cannot reach. The first of several brokers with one public address stands for all of them.
    std::vector<Broker> shown_to(const port::PeerIdentity& client, std::vector<Broker> all) const;
    int32_t own_id() const;
    // The broker of `node` if `all` has it. Otherwise the first one, since any node serves any
    // partition and any group.
    static const Broker& serving(const std::vector<Broker>& all, NodeId node);

    port::Address own_address;

private:
    void ask();

    edge::Gateway& gateway_;
    const Options& options_;
    KafkaNotifications& notifications_;
    Survey survey_;
    const std::map<NodeId, port::Address>& known_ = survey_.addresses;
    std::map<NodeId, Instant> missed_since_;
    std::optional<Instant> answered_;
    bool is_asking_ = false;
    edge::Anchor<Brokers> anchor_{*this};
};

}  // namespace asterias::edge_kafka
