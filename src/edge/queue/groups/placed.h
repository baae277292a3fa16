// edge/queue/groups/placed.h: divides the commands on queues of one request or script among their
// groups.
#pragma once

#include <set>

#include "edge/queue/groups/directory.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_queue {

// One request with commands on queues, divided among their groups.
// A request for several groups is a transaction, so it takes effect in all of them or in none.
// Threading: values.

bool has_queue_command(const kv::Command& whole);

class Placed {
public:
    // Adds the questions that place() needs answered.
    Placed(const kv::Command& whole, Inquiry& inquiry);

    // True if later requests of the connection may go elsewhere because of this one.
    bool changes_places() const { return changes_places_; }
    // True if the request is one command on one queue, or has nothing to do with queues.
    bool is_simple() const { return is_simple_; }
    size_t answers_needed() const { return answers_needed_; }
    // Returns true if the request is a single QUEUE.PUT, and its queue does not exist.
    bool lacks_queue(const kv::Command& whole, std::span<const queue::Route> routes) const;

    // Returns the command to send. `whole` is the command that the constructor has seen.
    // Errors: InvalidArgument, with the error reply.
    Result<kv::Command> place(const kv::Command& whole, std::span<const queue::Route> routes,
                              size_t groups);
    // Turns the reply to that command into the reply to the request.
    kv::Reply merge(kv::Reply reply) const;

    // Returns how many commands place() has made of the command with this reply.
    size_t pieces_of(size_t reply) const { return pieces_.at(reply); }

    // place() sets these four.
    std::vector<queue::QueueLocation> places;
    std::set<Group> redefined;  // the owner and these groups have to exchange their parcels
    std::set<Group> senders;    // the parcels of these groups have to reach their queues
    std::vector<std::pair<size_t, kv::Command>>
        lists;  // each QUEUE.LIST, by its place in the reply

private:
    void place_on_queue(kv::Command& command, const queue::Route& route, size_t groups);
    void place_message(const kv::Command& command, const queue::Route& route,
                       std::vector<kv::Command>& pieces);

    std::vector<std::optional<size_t>> answers_;  // for each command, the index of its route
    std::vector<size_t> pieces_;                  // for each reply, how many replies it sums up
    size_t answers_needed_ = 0;
    bool is_batch_, is_wrapped_ = false, is_simple_ = true, changes_places_ = false;
};

// Finds the groups of the queues that a script calls. The calls are placed like the commands of a
// transaction (placed.h).

std::unique_ptr<execute::Placer> make_script_placer(edge::Gateway& gateway);

}  // namespace asterias::edge_queue
