// edge/kafka/store.h: runs commands for the coroutines of the door, within the gateway's budgets.
// Threading: one shard.
#pragma once

#include <set>

#include "edge/shared/context.h"
#include "port/sync.h"
#include "proto/kafka/errors.h"

namespace asterias::edge_kafka {

// Returns the Kafka error of a partition or topic for a reply that is not the expected answer.
kafka::Fault fault_of(const kv::Reply& reply);

class Store {
public:
    // Commands in flight. Await replies() once. This object must outlive that task.
    class Sent {
    public:
        Sent(Store& store, std::vector<kv::Command> commands, execute::StreamId stream,
             std::optional<Duration> timeout);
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
    uint64_t last_number_ = 0;
    bool has_stopped_ = false;
};

}  // namespace asterias::edge_kafka
