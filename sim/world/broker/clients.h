// sim/world/broker/clients.h: all clients of queues in a run (`world brokers=N`). There are N of
// each kind that roams, and one keeper for each node.
#pragma once

#include "sim/world/broker/amqp_client.h"
#include "sim/world/broker/history.h"
#include "sim/world/cluster.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

// The clients of queues on the Redis port. `books` outlives them.

// It puts, takes and acknowledges messages, one request at a time. Many puts and acks stand in a
// transaction with a transfer between two accounts, and some of these have a command that fails.
class QueueWorker final : private Talker {
public:
    QueueWorker(port::Shard& shard, std::vector<port::Address> doors, Books& books, Prng prng);

    // The clients have stopped, and none of its puts is under way.
    bool is_done() const { return books_.seen.stopping && asked_ != Asked::Put; }

private:
    enum class Asked : uint8_t { Nothing, Configure, Put, Take, Ack, Nack };

    void begin() override { asked_ = Asked::Nothing; }
    void step() override;
    void take(const resp::Value& reply) override;
    void ask(Asked what, const std::vector<std::string>& commands);
    void ask_for_change(Asked what, std::string command);
    void put();
    void settle();
    void take_messages(const resp::Value& reply);
    void take_error(Asked asked, std::string_view error);

    Books& books_;
    const uint64_t publisher_;
    Asked asked_ = Asked::Nothing;
    Duration asked_at_{};
    size_t replies_left_ = 0, change_ = 0, configured_ = 0;
    bool must_fail_ = false, is_lease_short_ = false;
    std::string queue_;                   // of the last take
    std::map<std::string, size_t> held_;  // deliveries, by their receipt
};

// Once the clients stop, it reads the queues and the accounts in one transaction, again and again.
class QueueAuditor final : private Talker {
public:
    QueueAuditor(port::Shard& shard, std::vector<port::Address> doors, Books& books, Prng prng)
        : Talker(shard, std::move(doors), books.seen.strange, prng), books_(books) {}

    // Empty once the history has the accounts, and no message has arrived since they were read.
    std::string missing() const;

private:
    void begin() override { is_asking_ = false; }
    void step() override;
    void take(const resp::Value& reply) override;

    Books& books_;
    bool is_asking_ = false;
    size_t deliveries_asked_ = 0, deliveries_read_ = 0;  // in the history, when it asked
    std::string left_ = "the queues and accounts cannot be read";
};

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
