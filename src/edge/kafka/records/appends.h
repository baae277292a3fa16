// edge/kafka/records/appends.h: sends the batches of Produce requests to their groups. The batches
// that a shard receives for one group in one turn travel as one command, whichever connections
// they come from, since a command costs more than a small batch.
// 1. The batches for one group take effect in the order of send().
// Threading: one shard.
#pragma once

#include <map>
#include <memory>

#include "edge/kafka/store.h"
#include "port/scope.h"

namespace asterias::edge_kafka {

struct Share;

// Limits on one append command. Its reply must be small enough to store for deduplicating retries.
inline constexpr size_t kAppendedMax = 64, kAppendBytes = 1024 * 1024;

class Appends {
public:
    // The shares of one request. It must live until they are answered.
    struct Request {
        Duration timeout;
        bool may_overtake;
        port::Signal answered;
        size_t owed = 0;
    };

    // The references outlive this object.
    Appends(Store& store, port::Scope& scope, Duration producer_retention)
        : store_(store), scope_(scope), producer_kept_ms_(producer_retention / milliseconds(1)) {}

    // Gives the answer to each slot of the share, and notifies the request after its last share.
    void send(const Share& share, Request& request);

private:
    struct Bundle;
    struct Group {
        execute::StreamId stream;
        std::shared_ptr<Bundle> open{};
    };
    void close(Group& group);
    port::Task<> await_reply(std::shared_ptr<Bundle> bundle);

    Store& store_;
    port::Scope& scope_;
    const int64_t producer_kept_ms_;
    std::map<kv::Facet, Group> groups_;
};

}  // namespace asterias::edge_kafka
