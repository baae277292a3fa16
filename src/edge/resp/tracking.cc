#include "edge/resp/tracking.h"

#include "base/databases.h"
#include "edge/resp/limits.def"

namespace asterias::edge_resp {
namespace {

constexpr size_t kTrackedKeyBytes = 128, kTrackedItemBytes = 48;  // overhead, without the key

}  // namespace

void TrackingTable::add(uint64_t client, Cache& cache) {
    caches_[client] = &cache;
    show_counts();
    if (subscription_) return;
    subscription_.emplace(*gateway_.about.feed, feed::Selection(),
                          static_cast<feed::Listener&>(*this));
    was_open_ = is_open();
}

void TrackingTable::remove(uint64_t client, const std::vector<Bytes>& prefixes) {
    for (const Bytes& prefix : prefixes) {
        const feed::Filter filter{feed::Filter::Kind::Prefix, prefix};
        Clients& clients = prefixes_[filter];
        clients.erase(client);
        if (!clients.empty()) continue;
        prefixes_.erase(filter);
        --prefix_count_;
    }
    caches_.erase(client);
    show_counts();
    if (!caches_.empty()) return;
    subscription_.reset();
    forget_keys();
}

void TrackingTable::add_prefix(uint64_t client, const Bytes& prefix) {
    Clients& clients = prefixes_[{feed::Filter::Kind::Prefix, prefix}];
    prefix_count_ += clients.empty();
    clients.insert(client);
    show_counts();
}

void TrackingTable::remember(uint64_t client, const Bytes& key) {
    auto found = keys_.find(key);
    if (found == keys_.end()) {
        found = keys_.emplace(Bytes::copy(key.view()), Clients()).first;
        key_bytes_ += key.size() + kTrackedKeyBytes;
    }
    items_ += found->second.insert(client).second;
}

void TrackingTable::trim() {
    const size_t shards = gateway_.gateway_count();
    const uint64_t most = (gateway_.options.tracked_keys_max + shards - 1) / shards;
    while ((most && keys_.size() > most) ||
           key_bytes_ + items_ * kTrackedItemBytes > kTrackedBytesMax / shards) {
        auto next = keys_.upper_bound(trimmed_);
        if (next == keys_.end()) next = keys_.begin();
        trimmed_ = next->first;
        invalidate(next, nullptr);
    }
    show_counts();
}

// An expiry or eviction does not count as a write of the connection whose command triggered it.
bool TrackingTable::is_own(uint64_t client, const feed::Event& event) const {
    const feed::Author own{NodeId(gateway_.about.node), gateway_.shard.id(), client + 1};
    return event.author == own && event.family != 'x' && caches_.at(client)->ignores_own_writes();
}

// The keys of an application concern only its own connections, and no other keys concern those.
bool TrackingTable::concerns(uint64_t client, const feed::Event& event) const {
    return caches_.at(client)->reaches(event.database);
}

// A connection that ignores its own write stays in the table, since it may have reread the key.
void TrackingTable::invalidate(Keys::iterator key, const feed::Event* event) {
    items_ -= std::erase_if(key->second, [&](uint64_t client) {
        const auto cache = caches_.find(client);
        if (cache == caches_.end() || cache->second->goes_by_prefixes()) return true;
        if (event && (is_own(client, *event) || !concerns(client, *event))) return false;
        cache->second->invalidate({key->first});
        return true;
    });
    if (!key->second.empty()) return;
    key_bytes_ -= key->first.size() + kTrackedKeyBytes;
    keys_.erase(key);
}

void TrackingTable::on_event(KeyspaceId, const feed::Event& event) {
    if (event.change == feed::Change::Step) return;
    if (!event.names_key() && !is_application_database(event.database)) return invalidate_all();
    if (!event.names_key()) {
        for (const auto& [client, cache] : caches_)
            if (concerns(client, event)) cache->invalidate_all();
        return;
    }
    if (const auto found = keys_.find(event.key); found != keys_.end()) {
        invalidate(found, &event);
        show_counts();
    }
    prefixes_.for_each_match(event, [&](const feed::Filter& prefix, const Clients& clients) {
        for (const uint64_t client : clients)
            if (!is_own(client, event) && concerns(client, event))
                changed_[{client, prefix.text}].insert(event.key);
    });
    if (!changed_.empty() && !timer_.running()) timer_.start({}, [this] { broadcast(); });
}

void TrackingTable::broadcast() {
    for (const auto& [to, keys] : std::exchange(changed_, {}))
        if (const auto cache = caches_.find(to.first); cache != caches_.end())
            cache->second->invalidate({keys.begin(), keys.end()});
}

void TrackingTable::on_regrouped() {
    if (!was_open_ || !is_open()) begin_anew();
}

void TrackingTable::begin_anew() {
    invalidate_all();
    was_open_ = is_open();
    if (!was_open_) return;
    for (const auto& [client, cache] : caches_)
        cache->on_open();
}

void TrackingTable::invalidate_all() {
    forget_keys();
    for (const auto& [client, cache] : caches_)
        cache->invalidate_all();
}

void TrackingTable::forget_keys() {
    keys_.clear();
    changed_.clear();
    key_bytes_ = items_ = 0;
    show_counts();
}

void TrackingTable::show(Counts counts) {
    const auto change = [](Gauge& gauge, size_t now, size_t before) {
        if (now != before) gauge.add(static_cast<int64_t>(now - before));
    };
    change(gateway_.metrics.tracking_clients, counts.clients, shown_.clients);
    change(gateway_.metrics.tracked_keys, counts.keys, shown_.keys);
    change(gateway_.metrics.tracked_items, counts.items, shown_.items);
    change(gateway_.metrics.tracked_prefixes, counts.prefixes, shown_.prefixes);
    shown_ = counts;
}

}  // namespace asterias::edge_resp
