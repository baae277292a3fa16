// edge/kafka/notifications.h: how the coroutines of the door wait for a notification (kv::ring) or
// for a time. The door subscribes once to each keyspace, however many wait.
//
//     Wait wait(parts.kafka_notifications);
//     wait.listen(facet, notification_key);
//     while (!co_await try_it() && co_await wait.until(deadline)) {}
//
// Threading: one shard.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "edge/shared/context.h"
#include "port/sync.h"

namespace asterias::edge_kafka {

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
