// sim/world/broker/resp_roles.h: the clients of queues on the Redis port. `books` outlives them.
#pragma once

#include "sim/world/broker/books.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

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

}  // namespace asterias::sim
