// facet/queue/groups/places.h: which group has a queue, and how gateways learn that
// (docs/internals/adr/0072-queue-groups.md).
// 1. Group 0 is @queues, the owner. It has all virtual hosts, exchanges and bindings, and the name
//    and the definition of every queue. Group N is @queues.N.
// 2. A queue keeps its messages and consumers in one group for life, which is its home. Its id is
//    the same at the owner and at its home.
// 3. A step or a command names the ids that the gateway expects. If the group does not have them,
//    it does nothing and answers kElsewhere. So a stale place is harmless.
#pragma once

#include "facet/queue/orders.h"

namespace asterias::queue {

using Group = uint64_t;
inline constexpr Group kOwner = 0;

// Requires: `group` is at most kv::kQueueGroupsMax.
constexpr kv::Facet facet_of(Group group) {
    return group == kOwner ? kv::Facet::Queues : kv::bulk_group(kv::Facet::QueueGroup, group - 1);
}
kv::Command command_in(Group group, Call call, std::vector<Bytes> words);

struct QueueLocation {
    Group group = kOwner;
    uint64_t queue = 0;
    auto operator<=>(const QueueLocation&) const = default;
    WIRE_FIELDS(group, queue)
};

// Call::Route takes questions as its values, and returns a Route for at least the first one.
struct Question {
    Bytes name;                 // of a queue if there are no keys, and otherwise of an exchange
    std::vector<Bytes> keys{};  // the routing key is the last one
    std::optional<Bytes> properties{};
    WIRE_FIELDS(name, keys, properties)
};
// Returns the question about the queues that a step needs.
Question question_of(const Step& step, bool with_properties);

struct Route {
    enum class Kind : uint8_t {
        Found,
        NeedsProperties,  // the route depends on the properties of the message
        Refused,          // the owner will refuse the message, and say why
    };
    Kind kind = Kind::Found;
    std::vector<QueueLocation> places{};  // ascending
    WIRE_FIELDS(kind, places)
};

// The argument of Call::Place.
struct Placing {
    Bytes name{};         // if set, the owner creates this queue unless it exists
    uint64_t groups = 0;  // the number of groups that may become its home
    // The owner sends these definitions again, because their home may have lost them.
    std::vector<uint64_t> missing{};
    WIRE_FIELDS(name, groups, missing)
};

// In a command of the Redis port, kv::Command::number2 is the id of its queue, or one of these.
// With kRouted, EXCHANGE.PUBLISH has its Targets as a further value.
inline constexpr int64_t kRouted = -1;
// With this, QUEUE.CREATE may give a new queue one of so many groups as its home.
constexpr int64_t placed_among(uint64_t groups) { return kRouted - static_cast<int64_t>(groups); }
struct Targets {
    std::vector<uint64_t> queues;
    WIRE_FIELDS(queues)
};

// True for the commands that go to the home of the queue that is their first value.
bool is_for_home(Call call);

// The owner's page of QUEUE.LIST has no figures of queues that have another home. This function
// takes them from the reply of another group to the same command.
void fill_page(kv::Reply& page, kv::Reply of_group);

}  // namespace asterias::queue
