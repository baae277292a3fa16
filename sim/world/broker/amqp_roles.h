// sim/world/broker/amqp_roles.h: the publishers and consumers of the AMQP port.
#pragma once

#include "sim/world/broker/amqp_client.h"

namespace asterias::sim {

// It keeps many messages under way, and waits for their confirms.
class AmqpPublisher final : private AmqpClient {
public:
    AmqpPublisher(port::Shard& shard, std::vector<port::Address> doors, Books& books, Prng prng)
        : AmqpClient(shard, std::move(doors), books, prng) {}

    // The clients have stopped, and its last message is confirmed.
    bool is_done() const { return has_sent_last_ && unconfirmed_.empty(); }

private:
    void forget_channel(Duration heard_at) override;
    void prepare_channel() override;
    void work() override;
    void on_confirm(uint64_t tag, bool is_multiple) override;
    void publish_one();

    std::map<uint64_t, size_t> unconfirmed_;  // changes, by their tag
    uint64_t last_tag_ = 0;
    bool has_sent_last_ = false;
};

// It acknowledges, requeues and drops messages. On some channels it does so in transactions, which
// also publish. An acknowledgement counts as committed when a later call is answered.
class AmqpConsumer final : private AmqpClient {
public:
    AmqpConsumer(port::Shard& shard, std::vector<port::Address> doors, Books& books, Prng prng)
        : AmqpClient(shard, std::move(doors), books, prng) {}

private:
    void forget_channel(Duration heard_at) override;
    void prepare_channel() override;
    void work() override;
    void on_answered() override;
    void on_message(const Arrival& arrival) override;
    void settle();
    void transact();

    std::map<uint64_t, size_t> held_;  // deliveries, by their tag
    std::vector<size_t> unproven_;     // changes that the next answer confirms
    bool has_transactions_ = false;
    Duration consumed_at_{}, got_at_{};
};

// It stays on one node, and keeps one message unacknowledged until the clients stop.
class AmqpKeeper final : private AmqpClient {
public:
    AmqpKeeper(port::Shard& shard, std::vector<port::Address> door, Books& books, Prng prng);

    bool has_dropped() const { return has_dropped_; }

private:
    void forget_channel(Duration heard_at) override;
    void prepare_channel() override;
    void work() override;
    void on_message(const Arrival& arrival) override;

    std::optional<size_t> kept_;
    uint64_t tag_ = 0;
    Duration consumed_at_{};
    bool has_dropped_ = false;
};

}  // namespace asterias::sim
