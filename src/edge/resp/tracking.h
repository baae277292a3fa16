// edge/resp/tracking.h: which connections of a door cache which keys (CLIENT TRACKING).
// 1. While any connection tracks, the door subscribes to the names of all keys that change.
// 2. A key is remembered before its read leaves, so a later write finds it.
// 3. When the subscription to a keyspace or partition is lost, and whenever one opens, all caches
//    are told to drop everything.
#pragma once

#include <map>
#include <set>

#include "edge/resp/context.h"
#include "service/feed/channel.h"

namespace asterias::edge_resp {

// The cache of one client. The table is not called from inside these methods.
class Cache {
public:
    virtual bool ignores_own_writes() const = 0;
    virtual bool goes_by_prefixes() const = 0;
    // Whether the client can select the stored database.
    virtual bool reaches(uint16_t database) const = 0;
    virtual void invalidate(std::vector<Bytes> keys) = 0;
    virtual void invalidate_all() = 0;
    // The table sees the changes of all keyspaces from now on.
    virtual void on_open() = 0;

protected:
    ~Cache() = default;
};

class TrackingTable final : private feed::Listener {
public:
    explicit TrackingTable(Gateway& gateway) : gateway_(gateway), timer_(gateway.shard) {}
    ~TrackingTable() { show({}); }

    // Requires: the gateway has a subscription channel. `client` is the id of the connection.
    void add(uint64_t client, Cache& cache);
    void remove(uint64_t client, const std::vector<Bytes>& prefixes);
    bool is_open() const { return subscription_ && subscription_->is_open(); }
    void remember(uint64_t client, const Bytes& key);
    void add_prefix(uint64_t client, const Bytes& prefix);
    // Invalidates keys until the table is within its share of the limits of the node.
    void trim();

private:
    using Clients = std::set<uint64_t>;  // may name connections that no longer track
    using Keys = std::map<Bytes, Clients>;
    struct Counts {
        size_t clients = 0, keys = 0, items = 0, prefixes = 0;
    };

    void on_event(KeyspaceId part, const feed::Event& event) override;
    void on_open(KeyspaceId) override { begin_anew(); }
    void on_lost(KeyspaceId) override { begin_anew(); }
    void on_moved() override { begin_anew(); }
    void on_regrouped() override;
    // Changes may have been missed.
    void begin_anew();

    bool is_own(uint64_t client, const feed::Event& event) const;
    bool concerns(uint64_t client, const feed::Event& event) const;
    void invalidate(Keys::iterator key, const feed::Event* event);
    void invalidate_all();
    void forget_keys();
    void broadcast();
    // Changes the part of this shard in the gauges of the node.
    void show(Counts counts);
    void show_counts() { show({caches_.size(), keys_.size(), items_, prefix_count_}); }

    Gateway& gateway_;
    std::map<uint64_t, Cache*> caches_;
    Keys keys_;
    size_t key_bytes_ = 0, items_ = 0, prefix_count_ = 0;
    Counts shown_;
    Bytes trimmed_;  // trim() goes on behind this key
    feed::FilterMap<Clients> prefixes_;
    // What has changed in this turn, by connection and prefix.
    std::map<std::pair<uint64_t, Bytes>, std::set<Bytes>> changed_;
    std::optional<feed::Subscription> subscription_;
    bool was_open_ = false;  // when the subscription last changed
    edge::Timer timer_;
};

}  // namespace asterias::edge_resp
