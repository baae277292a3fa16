// facet/consumer/epochs/subscriptions.h: the subscriptions of one group during one command. Members
// with equal subscriptions share a record, so a group's size is not members times topics.
#pragma once

#include "facet/consumer/epochs/records.h"
#include "facet/consumer/store.h"

namespace asterias::consumer::epochs {

// Whether two subscriptions are equal, apart from their matches.
bool asks_the_same(const Subscription& one, const Subscription& other);

class Subscriptions {
public:
    // `bytes` is kept at the total size of the records. The references outlive this object.
    Subscriptions(Store& store, const std::string& group, uint64_t& bytes)
        : store_(store), group_(group), bytes_(bytes) {}
    void save();

    // Counts a member for the subscription, and returns its key. If a record is shared, it keeps
    // its own matches.
    std::string acquire(Subscription wanted);

    // The remaining functions require a key that a member has.
    const Subscription& at(const std::string& key) { return body(key).value(); }
    void share(const std::string& key) { ++use(key).value().members; }
    void release(const std::string& key);
    bool needs_matches(const std::string& key, uint64_t list_version);
    // Returns whether the matches have changed.
    bool set_matches(const std::string& key, uint64_t list_version, const Names& matches);

private:
    std::optional<Subscription>& body(const std::string& key);
    std::optional<SubscriptionUse>& use(const std::string& key);

    Store& store_;
    const std::string& group_;
    uint64_t& bytes_;
    kv::RecordCache<Subscription> bodies_;
    kv::RecordCache<SubscriptionUse> uses_;
};

}  // namespace asterias::consumer::epochs
