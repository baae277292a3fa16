// sim/world/broker/books.h: what the clients of queues share. They draw their messages here, and
// record what becomes of them.
#pragma once

#include <array>

#include "base/prng.h"
#include "sim/world/broker/history.h"
#include "sim/world/client.h"

namespace asterias::sim {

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
