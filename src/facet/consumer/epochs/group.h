// facet/consumer/epochs/group.h: a group with members of the consumer protocol, during one command.
// 1. A change of the members, subscriptions or topics raises the group's epoch. A later heartbeat
//    computes a target for each member, and each member then moves to its target on its own.
// 2. At most one member holds a partition. The partition is free again when that member has
//    reported that it gave the partition up, or is no longer a member.
// 3. A member's epoch rises whenever it frees a partition, so its earlier commits are refused.
// 4. Only refresh() and the end of the last member read other members than the one concerned.
// 5. The group is classic again, or empty, when its last member of the consumer protocol is gone.
// Reference: KIP-848, "The Next Generation of the Consumer Rebalance Protocol".
#pragma once

#include "facet/consumer/epochs/calls.h"
#include "facet/consumer/group.h"
#include "facet/consumer/store.h"

namespace asterias::consumer::epochs {

// The subscriptions of one group during one command. Members with equal subscriptions share a
// record, so a group's size is not members times topics.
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

// References to members last as long as this object, or until the member is removed.
class EpochGroup {
public:
    EpochGroup(Store& store, Group& group);
    EpochGroup(const EpochGroup&) = delete;
    // Call it after the last change. It writes only the records that differ.
    void save();

    bool is_open() const { return is_open_; }
    // Ends the classic protocol. The caller adds the classic members, and one of this protocol.
    void open(Topics topics);
    const Plan& plan() const { return plan_; }
    const Topics& topics() { return topics_record().topics; }
    Subscriptions& subscriptions() { return subscriptions_; }

    Consumer* find(const std::string& id);
    // Refused with FencedInstance or UnknownMember. The epoch is not checked.
    Answer<Consumer*> identify(const Sender& sender);
    Consumer* holder_of(const std::string& instance);
    std::vector<Consumer*> all_members();

    // Requires: Group has already counted the member if it is classic.
    Consumer& add(const std::string& id, const std::string& instance, bool is_classic);
    // Removes `former`, whose target passes to `successor` without a new epoch.
    void replace(Consumer& former, Consumer& successor);
    void expel(Consumer& member);
    void subscribe(Consumer& member, Subscription wanted);
    void raise_epoch();

    // Whether refresh() should run.
    bool is_due(uint64_t list_version) const;
    Names subscribed_names();
    // Computes the targets if anything has changed. Returns false, and does nothing, if `found`
    // lacks one of subscribed_names().
    bool refresh(uint64_t list_version, const Topics& found);

    // Moves the member towards its target. Without `owned`, it may own all that it holds.
    void reconcile(Consumer& member, const std::optional<Partitions>& owned);
    // Whether the member has something to give up, or reconcile() would move it.
    bool is_behind(const Consumer& member);
    // Assigns to the member those of the partitions that are free.
    void take(Consumer& member, const Partitions& wanted);
    // Frees all partitions of the member.
    void vacate(Consumer& member);

private:
    std::string key(Table table, std::string_view part) const;
    TopicsRecord& topics_record();
    std::optional<Holdings>& holdings_of(uint64_t topic_id);
    bool is_held(TopicPartition partition);
    void set_held(TopicPartition partition, bool is_taken);
    void release(const Partitions& partitions);
    void start_deadline(Consumer& member);
    void end_deadline(Consumer& member);
    void note_progress(Consumer& member, bool is_settled);
    void forget(Consumer& member);
    void remove(Consumer& member);
    void compute_targets();
    void close();

    Store& store_;
    Group& group_;
    GroupRecord& record_;
    const Bytes record_before_;
    bool is_open_;
    kv::RecordCache<Plan> plans_;
    kv::RecordCache<TopicsRecord> topics_;
    kv::RecordCache<Consumer> consumers_;
    kv::RecordCache<Holdings> holdings_;
    Plan& plan_;
    Subscriptions subscriptions_;
};

}  // namespace asterias::consumer::epochs
