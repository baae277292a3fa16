// edge/kafka/store.h: runs commands for the coroutines of the door, within the gateway's budgets.
// Threading: one shard.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "base/byte_window.h"
#include "edge/shared/context.h"
#include "port/sync.h"
#include "proto/kafka/errors.h"

namespace asterias::edge_kafka {

// Returns the Kafka error of a partition or topic for a reply that is not the expected answer.
kafka::Fault fault_of(const kv::Reply& reply);

class Store {
public:
    // Commands in flight. Await replies() once. This object must outlive that task. `demands` is
    // empty, or has one demand for each command.
    class Sent {
    public:
        Sent(Store& store, std::vector<kv::Command> commands, execute::StreamId stream,
             std::optional<Duration> timeout, std::span<const execute::Demand> demands = {});
        ~Sent() { store_.sent_.erase({number_, this}); }
        port::Task<std::vector<kv::Reply>> replies();

    private:
        friend class Store;
        Store& store_;
        const uint64_t number_;
        const Instant began_;
        std::vector<kv::Reply> replies_;
        size_t owed_ = 0;
        port::Signal done_;
        edge::Anchor<Sent> anchor_{*this};
    };

    explicit Store(edge::Gateway& gateway) : gateway_(gateway) {}

    edge::Gateway& gateway() const { return gateway_; }
    const RoundTrip& round_trip() const { return round_trip_; }
    // Commands with the same stream and group take effect in order.
    execute::StreamId new_stream();
    // Without a timeout, the setting `command-timeout` applies.
    port::Task<kv::Reply> run(kv::Command command, execute::StreamId stream,
                              std::optional<Duration> timeout = {});
    // Runs the commands concurrently. The replies are in the order of the commands.
    port::Task<std::vector<kv::Reply>> run_all(std::vector<kv::Command> commands,
                                               execute::StreamId stream,
                                               std::optional<Duration> timeout = {});
    // Returns true if the gateway's budgets are exhausted, so that a new request should wait.
    bool is_busy() const;
    // Whether unanswered commands were sent before this time.
    bool waits_since(Instant time) const {
        return !sent_.empty() && sent_.begin()->second->began_ < time;
    }
    // Stops waiting for the commands that were sent before this time. Writes end as unknown.
    void give_up_before(Instant time);
    // Called when the door closes. Unanswered commands end as unknown, and later ones are refused.
    void stop();

private:
    edge::Gateway& gateway_;
    std::set<std::pair<uint64_t, Sent*>> sent_;
    RoundTrip round_trip_;
    uint64_t last_number_ = 0;
    bool has_stopped_ = false;
};

// How the coroutines of the door wait for a notification (kv::ring) or for a time. The door
// subscribes once to each keyspace, however many wait.
//
//     Wait wait(parts.kafka_notifications);
//     wait.listen(facet, notification_key);
//     while (!co_await try_it() && co_await wait.until(deadline)) {}
//
// Threading: one shard.

class KafkaNotifications;

class Wait {
public:
    // `owner` is the connection, or 0 for a task of the door.
    explicit Wait(KafkaNotifications& kafka_notifications, uint64_t owner = 0,
                  bool has_ended = false);
    Wait(const Wait&) = delete;
    ~Wait();

    // Before the first try.
    void listen(kv::Facet facet, Bytes notification_key);
    // Returns true if a notification may have arrived since listen() or since the last call.
    // Returns false at the deadline, and at once if the wait has been ended.
    port::Task<bool> until(Instant deadline);
    // Whether a notification of this keyspace is why until() has returned true.
    bool was_rung_in(kv::Facet facet) const { return reported_.contains(facet); }
    // Lets until() return true.
    void wake() { ring(kv::Facet::None); }
    // Its client has gone, or the door closes.
    bool has_ended() const { return has_ended_; }

private:
    friend class KafkaNotifications;
    void ring(kv::Facet facet);
    void end();

    KafkaNotifications& notifications_;
    const uint64_t owner_, number_;
    std::vector<std::pair<kv::Facet, Bytes>> heard_;
    std::set<kv::Facet> rung_, reported_;
    bool has_ended_;
    port::Signal signal_;
    edge::Timer timer_;
};

class KafkaNotifications {
public:
    explicit KafkaNotifications(edge::Gateway& gateway);
    ~KafkaNotifications();

    // Returns the last entry of this group whose notifications have all arrived, unless the door
    // does not hear that group now.
    std::optional<dial::Token::Mark> last_heard(kv::Facet facet) const;
    // Ends the present waits of a connection.
    void end_waits(uint64_t owner);
    // Ends all waits, also later ones.
    void stop();

private:
    friend class Wait;
    class Keyspace;
    void look_later();

    edge::Gateway& gateway_;
    std::map<kv::Facet, std::unique_ptr<Keyspace>> keyspaces_;
    std::map<std::pair<uint64_t, uint64_t>, Wait*> waits_;  // by owner and number
    uint64_t last_number_ = 0;
    bool has_stopped_ = false;
    edge::Timer timer_;
};

}  // namespace asterias::edge_kafka
