// tool/rabbitmq/connection.h: a blocking AMQP client with one channel, which reads the queues of
// one virtual host.
// 1. It connects when it is first used, and again after a failure.
// 2. After a failure, the broker has all unacknowledged messages back, and their tags are void.
// 3. It changes nothing in the broker except by acknowledge().
// Errors: kSourceFault, for which fault() has the cause. Threading: one thread.
#pragma once

#include <chrono>
#include <optional>

#include "client/client.h"
#include "facet/queue/import/import.h"
#include "proto/amqp/frame.h"

namespace asterias::app::from_rabbitmq {

// No error of the cluster has this code.
inline constexpr Errc kSourceFault = Errc::Cancelled;
// The code of a fault for which another attempt may succeed, such as a broken connection.
inline constexpr amqp::Code kLost = amqp::Code::ConnectionForced;

struct Broker {
    port::Address address;
    Access access;
    bool logs_in_by_certificate = false;
    Duration patience{};  // for an answer
};

struct Depth {
    uint64_t messages = 0, consumers = 0;
};

struct Delivery {
    uint64_t tag = 0;
    queue::Imported message{};
    uint64_t body_bytes = 0;
    bool has_body() const { return message.body.size() == body_bytes; }
};

class Connection {
public:
    // `broker` outlives the connection.
    Connection(const Broker& broker, std::string vhost)
        : broker_(broker), vhost_(std::move(vhost)) {}
    Connection(const Connection&) = delete;
    ~Connection();

    const amqp::Fault& fault() const { return fault_; }
    // Whether the last failure came before the virtual host was open.
    bool has_failed_to_open() const { return has_failed_to_open_; }
    // The name that the broker gives its cluster. It is known once the broker has greeted.
    const std::string& cluster_name() const { return cluster_name_; }

    Result<> open();
    // The answer also shows that the broker has received all earlier acknowledgements.
    Result<Depth> depth_of(const std::string& queue);

    // These two take up to `count` messages without acknowledging them. They drop the bodies that
    // exceed `body_bytes_max` or kTakenBytesMax. The end of a consumer deletes an auto-delete queue
    // with its messages, so consume() is only for queues that are known to be durable.
    struct Wanted {
        uint64_t count, body_bytes_max;
    };
    Result<std::vector<Delivery>> get(const std::string& queue, Wanted wanted);
    Result<std::vector<Delivery>> consume(const std::string& queue, Wanted wanted);

    // Acknowledges this delivery and all earlier ones.
    Result<> acknowledge(uint64_t tag);
    // Returns all unacknowledged messages to the head of their queue. It closes the channel,
    // because a quorum queue may put a message that is requeued by basic.nack at its tail.
    void give_back();

private:
    using Clock = std::chrono::steady_clock;
    struct Answer {
        amqp::Method method;
        Bytes arguments;
    };
    struct Taken {
        std::vector<Delivery> deliveries{};
        uint64_t bytes = 0;
    };

    Result<> log_in();
    Result<> send(uint16_t channel, const amqp::Writer& method, uint64_t times = 1);
    Result<Bytes> call(uint16_t channel, const amqp::Writer& method, amqp::Method answer);
    // Returns nullopt if no frame but heartbeats has arrived by then.
    Result<std::optional<amqp::Frame>> frame_until(Clock::time_point end);
    Result<amqp::Frame> next_frame();
    Result<Answer> answer_in(const amqp::Frame& frame);
    Result<Answer> next_answer();
    Result<> read_delivery(const Answer& answer, Wanted wanted, Taken& taken);
    std::unexpected<Error> failed(amqp::Fault fault);
    std::unexpected<Error> disconnected(amqp::Code code, const std::string& why);
    std::unexpected<Error> malformed();

    const Broker& broker_;
    const std::string vhost_;
    std::optional<Socket> socket_;
    Bytes received_;
    size_t parsed_ = 0;  // bytes of received_
    bool has_channel_ = false, has_failed_to_open_ = false;
    uint64_t consumers_ = 0;
    std::string cluster_name_;
    amqp::Fault fault_{amqp::Code::Success, ""};
};

}  // namespace asterias::app::from_rabbitmq
