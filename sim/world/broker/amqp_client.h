// sim/world/broker/amqp_client.h: the clients of the AMQP port: their common base, the publishers
// and the consumers.
#pragma once

#include "proto/amqp/frame.h"
#include "sim/world/broker/history.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

// A client of the AMQP port with one channel. It logs in, declares the queues of history.h, and
// leaves the rest to its subclass. The only close that it accepts from a node is CONNECTION_FORCED.
class AmqpClient : protected Roamer {
public:
    // `books` outlives it.
    AmqpClient(port::Shard& shard, std::vector<port::Address> doors, Books& books, Prng prng);

protected:
    struct Arrival {
        uint64_t tag = 0;
        bool is_redelivered = false;
        std::string consumer{};  // empty for basic.get
        uint64_t count = 1;
        std::string body{};
    };

    // The earlier channel is gone, and the node was last heard on it at `heard_at`.
    virtual void forget_channel(Duration heard_at) = 0;
    // Sends the calls that follow the declarations.
    virtual void prepare_channel() = 0;
    // One step on a channel that is open and has no call under way.
    virtual void work() = 0;
    virtual void on_answered() {}  // all calls
    virtual void on_confirm(uint64_t /*tag*/, bool /*is_multiple*/) {}
    virtual void on_message(const Arrival& /*arrival*/) {}

    void send(const amqp::Writer& method, uint16_t channel = 1);
    void call(const amqp::Writer& method);
    void publish(size_t change, bool by_detour = false);
    // The channel opens again when the node has answered.
    void close_channel();

    Books& books_;
    uint64_t pipeline_ = 0;  // of this channel
    // With heartbeats a client stays on a node that has lost its majority.
    double heartbeat_chance_ = 0.5;

private:
    void begin() final;
    void step() final;
    size_t read(const Bytes& available) final;
    void take_of_connection(amqp::Method method, amqp::Reader& in);
    void take_of_channel(amqp::Method method, amqp::Reader& in);
    void take_content(const amqp::Frame& frame);
    void take_answer();
    void open_channel();
    void transmit(Chain& frames);

    const uint64_t publisher_;
    bool is_open_ = false, has_heartbeats_ = false;
    size_t calls_ = 0;  // that are not answered
    Duration heard_at_{}, sent_at_{};
    Arrival arrival_;
    uint64_t body_bytes_ = 0;
};

// The publishers and consumers of the AMQP port.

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
