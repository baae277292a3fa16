// facet/consumer/epochs/records.h: the records of a group while it has members of the consumer
// protocol (docs/internals/formats/consumers.md). GroupRecord::generation is the group's epoch.
// Threading: values.
#pragma once

#include "facet/consumer/epochs/calls.h"

namespace asterias::consumer::epochs {

struct Plan {
    int32_t epoch = 0;  // the group's epoch when the targets were computed
    Assignor assignor = Assignor::Uniform;
    uint64_t settled = 0;  // counts the members that have reached their targets
    // The version of the list from which the group's topics were last read, and when.
    std::optional<uint64_t> list_version;
    int64_t refreshed_ms = 0;
    uint64_t subscription_bytes = 0;

    WIRE_FIELDS(epoch, assignor, settled, list_version, refreshed_ms, subscription_bytes)
};

// The subscribed topics that exist.
struct TopicsRecord {
    Topics topics;

    WIRE_FIELDS(topics)
};

// A member of either protocol. A classic one also has its Member record.
struct Consumer {
    std::string id, instance, rack, client, host;
    bool is_classic = false;
    int32_t session_ms = 0, rebalance_ms = 0;
    std::string subscription;  // its key in Subscriptions
    std::optional<Assignor> assignor;
    int32_t epoch = 0, previous_epoch = 0;
    int32_t settled_epoch = 0;  // Plan::settled counts the member if this is Plan::epoch
    bool has_left = false;      // only a join is accepted from it
    bool has_deadline = false;  // its lease in Table::Deadline runs
    bool is_confirmed = false;  // it has reported that it owns exactly `assigned`
    bool must_join = false;     // it is classic, and has not joined since the group's upgrade
    // The member holds `assigned`, which it may use, and `revoking`, which it must give up.
    Partitions assigned, revoking, target;

    WIRE_FIELDS(id, instance, rack, client, host, is_classic, session_ms, rebalance_ms,
                subscription, assignor, epoch, previous_epoch, settled_epoch, has_left,
                has_deadline, is_confirmed, must_join, assigned, revoking, target)
};

struct Subscription {
    Names names{};
    std::string pattern{};
    std::string user{};  // whose rights limit the matches; empty without a pattern
    Names matches{};

    WIRE_FIELDS(names, pattern, user, matches)
};

// The small part of a subscription, which each heartbeat reads.
struct SubscriptionUse {
    uint64_t members = 0;
    bool has_pattern = false;
    std::optional<uint64_t> list_version{};  // from which the matches were taken, and when
    int64_t matched_ms = 0;

    WIRE_FIELDS(members, has_pattern, list_version, matched_ms)
};

// The partitions of one topic that members hold. Bit i % 8 of byte i / 8 stands for partition i.
struct Holdings {
    std::string bits;

    WIRE_FIELDS(bits)
};

}  // namespace asterias::consumer::epochs
