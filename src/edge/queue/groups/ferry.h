// edge/queue/groups/ferry.h: carries parcels between groups of queues, and the worker that empties
// their outboxes.
#pragma once

#include <map>

#include "edge/shared/context.h"
#include "facet/queue/groups/places.h"

namespace asterias::edge_queue {

// Carries parcels from the outbox of one group of queues to another one
// (facet/queue/groups/places.h). It keeps no position, so any number of gateways may do the same.
// Threading: one shard. A callback is never called from inside the function that takes it, nor
// after the ferry is destroyed.

using queue::Group, queue::kOwner;

// Receives an empty text after a success, and otherwise an error reply.
using Finished = std::function<void(const std::string& error)>;
// Returns a callback that calls `done` at its `count`th call, with the first error.
Finished after_all(size_t count, Finished done);

class Ferry {
public:
    using Replied = std::move_only_function<void(kv::Reply)>;

    explicit Ferry(edge::Context& gateway) : gateway_(gateway) {}

    // Finishes when `to` has applied all parcels that `from` has stored for it before this call.
    void carry(Group from, Group to, Finished done);
    // Carries the parcels of a group to the owner, and then those of the owner to that group.
    void exchange(Group group, Finished done);
    // Carries the parcels of a group to the owner, and then those of the owner to all groups.
    void spread(Group group, Finished done);
    // Lets `from` delete the parcels that `to` has applied.
    void forget(Group from, Group to, Finished done);

    // `then` receives an empty Mail together with an error.
    using Collected = std::move_only_function<void(queue::Mail, const std::string& error)>;
    void collect(Group from, queue::Position position, Collected then);
    // Sends a command on a stream of its own, so that it waits for no other one.
    void ask(kv::Command command, Replied then);
    bool has_keyspace(Group group) const;

private:
    using Way = std::pair<Group, Group>;  // from, to
    struct Trips {
        std::vector<Finished> present, next;
    };

    void depart(Way way);
    void load(Way way, uint64_t after, uint64_t goal);
    void arrive(Way way, const std::string& error);

    edge::Context& gateway_;
    std::map<Way, Trips> trips_;
    edge::Anchor<Ferry> anchor_{*this};
};

}  // namespace asterias::edge_queue
