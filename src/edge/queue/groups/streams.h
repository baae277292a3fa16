// edge/queue/groups/streams.h: takes the requests with commands on queues to the groups of those
// queues, in a cluster that has several groups or owners.
// 1. The requests of a connection leave in waves. A wave begins when the one before it is answered,
//    and uses either only cached places or only fresh ones. So the commands on a queue keep their
//    order, even if the queue is deleted and created again meanwhile.
// 2. A request that has met a stale place is sent again, ahead of the next wave.
// Threading: one shard.
#pragma once

#include "edge/queue/groups/placed.h"
#include "edge/shared/feature.h"

namespace asterias::edge_queue {

class Streams {
public:
    // `owner` is the feature that intercepts the requests. The arguments outlive this object.
    Streams(edge::Gateway& gateway, const edge::Feature& owner, Directory& directory)
        : gateway_(gateway), owner_(owner), directory_(directory) {}

    bool wants(const execute::Request& request) const;
    void execute(execute::Request request, execute::Completion done);

private:
    using Id = execute::StreamId;
    struct Held {
        execute::Request request;
        execute::Completion done;  // null once it is answered
        Instant arrived;
        std::optional<Placed> placed{};
        execute::Outcome outcome{};
        size_t misses = 0;  // how often it has met a stale place
        bool has_created = false;
    };
    struct Stream {
        std::deque<Held> held;
        size_t wave = 0, unanswered = 0;  // the wave consists of the first requests
        // Waves grow gradually, so that few lookups are wasted if they are often cut short.
        size_t wave_max = SIZE_MAX;
        Instant served;  // when a leader last answered one; the timeouts of the others start there
    };

    bool concerns_other_owner(const kv::Command& whole) const;
    void begin_wave(Id id);
    void send_wave(Id id, const std::vector<queue::Route>& routes);
    void send(Id id, Held& held, std::span<const queue::Route> routes);
    void on_outcome(Id id, Held& held, execute::Outcome outcome);
    void fill_list(kv::Reply& page, kv::Command command, Finished done);
    void count_answer(Id id);
    void end_wave(Id id);
    void refuse_wave(Id id, const std::string& error);

    edge::Gateway& gateway_;
    const edge::Feature& owner_;
    Directory& directory_;
    std::map<Id, Stream> streams_;
    edge::Anchor<Streams> anchor_{*this};
};

}  // namespace asterias::edge_queue
