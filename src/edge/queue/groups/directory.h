// edge/queue/groups/directory.h: asks the owner for the places of queues and the routes of messages
// (facet/queue/groups/places.h), and carries parcels between groups.
// 1. An answer is read after its question was asked, so it reflects every acknowledged binding.
// 2. The questions of one turn share a command.
// 3. A place is returned only after its home has received the definition of the queue. So if the
//    home answers kElsewhere, the queue is gone, and all later commands for that id fail too.
// Threading: one shard. Callbacks are called as those of Ferry.
#pragma once

#include <deque>
#include <map>
#include <span>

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

// Carries parcels between groups of queues.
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

// The distinct questions of a sequence of steps or commands.
class Inquiry {
public:
    // Returns the index of the answer. The indexes of new questions rise from 0.
    size_t add(const queue::Question& question);
    const std::vector<Bytes>& questions() const { return encoded_; }

private:
    friend class Directory;
    std::map<Bytes, size_t> indexes_;
    std::vector<Bytes> encoded_;
    std::vector<Bytes> queue_names_;  // for each question; empty if it is about an exchange
};

class Directory {
public:
    // Without an error, `routes` answers all questions, or the first ones if these have very many
    // places.
    using Answered =
        std::function<void(std::vector<queue::Route> routes, const std::string& error)>;

    explicit Directory(edge::Context& gateway) : ferry(gateway), gateway_(gateway) {}

    // Returns where the queue was when it was last looked up.
    std::optional<queue::QueueLocation> cached(const Bytes& name) const;
    // Requires: the inquiry has a question.
    void look_up(Inquiry inquiry, Answered done);
    // Creates the queue, as QUEUE.PUT would, unless it exists.
    void create(const Bytes& name, Finished done);
    // Brings the owner and these groups to agree, after they have answered kElsewhere. If that has
    // happened repeatedly, the owner sends the definitions again.
    void reconcile(std::span<const queue::QueueLocation> places, bool is_repeated, Finished done);

    Ferry ferry;

private:
    struct Asker {
        Inquiry inquiry;
        Answered done;
        std::vector<queue::Route> routes{};
        size_t places = 0, asked = 0;  // `asked` counts its questions in the present command
    };

    void enqueue(Asker asker);
    void send_waiting();
    void on_reply(std::vector<Asker> askers, const kv::Reply& reply);
    void await_definitions(Asker asker);
    void answer(Asker& asker);

    edge::Context& gateway_;
    std::deque<Asker> waiting_;
    std::map<Bytes, queue::QueueLocation> cache_;
    std::map<Group, uint64_t> defined_;  // each group has received the queues up to this id
    edge::Anchor<Directory> anchor_{*this};
};

// Returns the directory of this gateway, which lives as long as the gateway.
Directory& directory_of(edge::Gateway& gateway);

}  // namespace asterias::edge_queue
