// edge/amqp/consuming.h: the consumers of one channel, and the deliveries that its client has not
// acknowledged. Threading: one shard.
#pragma once

#include <map>

#include "edge/amqp/line.h"

namespace asterias::edge_amqp {

class Consuming {
public:
    // Both outlive it.
    Consuming(Line& line, Outbox& outbox, uint16_t channel);
    Consuming(const Consuming&) = delete;
    ~Consuming();

    // The methods of the client.
    Checked<> qos(amqp::Reader& in);
    Checked<> consume(amqp::Reader& in, const Bytes& last_queue);
    Checked<> cancel(amqp::Reader& in);
    Checked<> get(amqp::Reader& in, const Bytes& last_queue);
    Checked<> settle(Method method, amqp::Reader& in);
    Checked<> recover(Method method, amqp::Reader& in);
    // The end of a transaction. After a rollback, its deliveries are unacknowledged again.
    void commit() { settling_.clear(); }
    void roll_back() { unacked_.merge(settling_); }
    void begin_transactions() { has_transactions_ = true; }

    // False if the client has too much to read.
    bool deliver(const Claim& claim);
    uint64_t oldest_claim() const;
    // The local name of the queue behind amq.rabbitmq.reply-to, or empty.
    const Bytes& reply_queue() const { return reply_queue_; }
    // The fault if the user may no longer read one of the queues.
    Checked<> review_rights();
    bool inspect(Inspection& inspection, management::Channel& shown) const;

private:
    struct Consumer {
        std::string tag;
        Bytes queue;  // its full name
        bool is_no_ack = false, is_for_replies = false;
        std::optional<uint64_t> ack_timeout_ms{};
        // Only operators read the remaining members.
        bool is_exclusive = false;
        uint16_t prefetch = 0;
        Bytes arguments{};
        uint64_t candidate = 0;  // see management::Consumer
    };
    struct Getting {
        uint64_t messages_left = 0;
        bool is_no_ack = false;
        std::optional<uint64_t> ack_timeout_ms{};
        Bytes queue{};
    };
    // What an operator needs to find the holder of a message.
    struct Origin {
        Bytes queue{};
        uint64_t consumer = 0, message = 0;
        Instant since{};
    };
    struct Delivery {
        uint64_t claim = 0;
        uint64_t due_ms = queue::kNone;  // by `listened_ms_`
        Origin origin{};
    };
    using Deliveries = std::map<uint64_t, Delivery>;  // by delivery tag

    Checked<Step> reply_queue_step(const Step& consume);
    void release_names(const std::pair<const uint64_t, Consumer>& consumer);
    void forget(uint64_t consumer);
    void order_one(Verb verb, uint64_t claim) {
        outbox_.order({{.verb = verb, .number = claim, .count = 1}});
    }
    Checked<> settle_range(Verb verb, Deliveries::iterator from, Deliveries::iterator to,
                           bool may_wait_for_commit);
    void await_ack(const Claim& claim, const Bytes& queue, std::optional<uint64_t> timeout_ms);
    bool inspect_deliveries(Inspection& inspection, management::Channel& shown) const;
    void check_timeouts();

    Line& line_;
    Outbox& outbox_;
    const uint16_t channel_;
    uint16_t prefetch_ = 0;  // of the next consumer
    uint16_t channel_prefetch_ = 0;
    uint64_t last_consumer_ = 0, last_tag_ = 0;
    std::map<uint64_t, Consumer> consumers_;
    std::map<std::string, uint64_t, std::less<>> tags_;
    std::map<uint64_t, Getting> gettings_;  // by claim
    Deliveries unacked_, settling_;         // the second ones wait for a commit
    bool has_transactions_ = false;
    Bytes reply_queue_;
    // The clock of x-consumer-timeout. It stands still while no acknowledgement can be read.
    uint64_t listened_ms_ = 0;
    uint64_t first_due_ms_ = queue::kNone;  // no delivery is due earlier
    edge::Timer timeout_timer_;
};

}  // namespace asterias::edge_amqp
