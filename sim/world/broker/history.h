// sim/world/broker/history.h: what the clients of queues send and receive (`world brokers=N`), how
// they record it, and its judge.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/prng.h"
#include "base/time.h"
#include "sim/world/client.h"

namespace asterias::sim {

// What the clients of queues sent and received (`world brokers=N`), and its judge. Each delivery
// has a count, which orders the deliveries of one message in one queue.
// 1. A message is stored once: no two of its deliveries from one queue have the same count.
// 2. No delivery follows one whose acknowledgement is known to have committed.
// 3. One publisher's order holds for first deliveries of equal priority and delay.
// 4. A change happens wholly or not at all: its messages in all their queues, its acknowledgements
//    and its entries in accounts. A confirmed change has happened, and a refused one has not.
//    If queues lie in several groups, a publish without a confirm may reach only some of them.
// 5. A message leaves a queue only by an acknowledgement.
// Threading: values and pure functions.

// Things name each other by their place in these vectors.
struct BrokerHistory {
    enum class Fate : uint8_t { Unknown, Refused, Confirmed };
    // A publish, an acknowledgement or a transaction.
    struct Change {
        Fate fate = Fate::Unknown;
        Duration answered_at{};
        std::vector<size_t> acks{};           // deliveries
        std::vector<std::string> accounts{};  // it appends its own number to these lists
        bool may_tear = false;
    };
    struct Message {
        size_t change = 0;
        std::vector<std::string> queues{};
        uint64_t publisher = 0;
        uint64_t pipeline = 0;  // messages of one pipeline are ordered, confirmed or not
        uint8_t priority = 0;
        uint64_t delay_ms = 0;
        size_t padding_bytes = 0;
    };
    struct Delivery {
        size_t message = 0;
        std::string queue{};
        uint64_t count = 1;
        bool is_first = false;  // the message has certainly not left the queue before
        uint64_t pipeline = 0;  // deliveries of one pipeline arrive as they left the queue
        Duration asked_at{}, arrived_at{};
        // If its connection ended before it was settled: when the node was last heard there.
        std::optional<Duration> dropped_at{};
    };

    std::vector<Change> changes;
    std::vector<Message> messages;
    std::vector<Delivery> deliveries;  // in the order of their arrival
    // These two are read in one transaction, which has found all queues empty.
    std::map<std::string, std::vector<size_t>> accounts;
    uint64_t stored = 0;  // messages that the queues have ever taken
};

// The first breach of 1 to 3, which can be judged at any time.
std::optional<std::string> judge_deliveries(const BrokerHistory& history);
// The first breach of 4 and 5. Requires: the queues are empty, and the accounts are read.
std::optional<std::string> judge_outcome(const BrokerHistory& history);
// The first dropped delivery whose message took longer than `within` to arrive again.
std::optional<std::string> judge_returns(const BrokerHistory& history, Duration within);

// What the clients of queues share. They draw their messages here, and record what becomes of them.

// One queue is read over AMQP, one over the Redis port, and one over both.
inline constexpr const char *kPushedQueue = "pushed", *kTakenQueue = "taken",
                            *kSharedQueue = "shared";
inline constexpr std::array kBrokerQueues = {kPushedQueue, kTakenQueue, kSharedQueue};
inline constexpr const char* kFanoutExchange = "everywhere";  // it leads to all three
// With several groups, some messages expire in this queue, and reach the exchange as dead letters.
inline constexpr const char* kDetourQueue = "detour";
inline constexpr uint64_t kDetourMs = 20;

struct Books {
    size_t begin_change(std::vector<size_t> acks = {});
    void end_change(size_t change, BrokerHistory::Fate fate);
    // Draws the queues, the priority and the size of `message`, and returns its number.
    size_t add_message(BrokerHistory::Message message, Prng& prng);
    std::string body_of(size_t message) const;
    // Returns the number of the delivery, or nothing if no message has this body.
    std::optional<size_t> add_delivery(BrokerHistory::Delivery delivery, std::string_view body);
    // A line of `--trace --operations`.
    void tell(uint64_t client, const std::string& text) const;
    // For publishers and pipelines.
    uint64_t new_number() { return ++last_number; }

    Observations& seen;
    std::vector<std::string> accounts{};  // keys of lists, in several keyspaces
    BrokerHistory history{};
    std::map<std::string, uint64_t> sites{};
    bool is_declared = false;  // the queues, the exchange and its bindings exist
    bool has_groups = false;   // the cluster is large enough to spread its queues
    bool is_closed = false;    // the history is judged, and the clients send only heartbeats
    uint64_t last_number = 0;
};

}  // namespace asterias::sim
