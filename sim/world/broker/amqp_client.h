// sim/world/broker/amqp_client.h: a client of the AMQP port with one channel. It logs in, declares
// the queues of books.h, and leaves the rest to its subclass. The only close that it accepts from a
// node is CONNECTION_FORCED.
#pragma once

#include "proto/amqp/frame.h"
#include "sim/world/broker/books.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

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

}  // namespace asterias::sim
