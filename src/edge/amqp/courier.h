// edge/amqp/courier.h: takes the commands of one door to the store, within the budgets of the
// gateway. The small orders of all sessions in one turn share a command, so the leader reads and
// writes their queues once. Larger orders take turns (courier.h). Threading: one shard.
#pragma once

#include <functional>
#include <map>

#include "base/ids.h"
#include "base/time.h"
#include "edge/shared/lifetime.h"
#include "facet/queue/request_batch.h"
#include "service/execute/execute.h"

namespace asterias::edge_amqp {

// Decides when the large commands of one door leave for one group of queues. The leader evaluates
// commands in the order of their arrival, so a quiet channel waits for all that busy channels have
// sent before. The pacer keeps that backlog at the door, where it can be passed.
// 1. The commands in flight cost at most a window, plus one command. The window shrinks while their
//    round trips exceed twice the shortest one by kDelayAllowed, and otherwise grows on demand. So
//    it covers slow links and slow disks, but no long queue at the leader.
// 2. Waiting commands leave in the order in which they would end if all were served at once (fair
//    queueing). Each channel gets an equal share, and a cheap command passes costly ones without
//    starving them.
// Threading: one shard.
class Pacer {
public:
    // The unit of a cost is one small message. A command counts as at most kCostMost.
    static constexpr size_t kCostMost = 256, kWindowLeast = 2 * kCostMost;
    static constexpr Duration kDelayAllowed = milliseconds(10);

    // Calls `depart` when the command may leave, which may be at once.
    void submit(size_t cost, std::move_only_function<void()> depart);
    // Must be called once for each command that has left.
    void on_answer(size_t cost, Duration round_trip);
    // For every write that a leader has answered, also if it was not paced.
    void note_round_trip(NodeId leader, Duration round_trip);
    void drop_waiting() { waiting_.clear(); }

private:
    static constexpr uint64_t kTicksOfCost = 1 << 16;  // the resolution of the virtual time

    struct Waiting {
        size_t cost;
        std::move_only_function<void()> depart;
    };
    void release();

    std::multimap<uint64_t, Waiting> waiting_;  // by their virtual time of finish
    uint64_t virtual_time_ = 0;
    size_t window_ = kWindowLeast, in_flight_ = 0;
    NodeId leader_;
    Duration shortest_{};  // of the round trips to `leader_`
};

}  // namespace asterias::edge_amqp

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_amqp {

struct Parcel {
    queue::Call call;
    Bytes orders;
    bool is_small = false;
    size_t cost = 0;  // for the Pacer
};

// Gathers the parts that one transaction has in several groups, again for each attempt.
struct Joint {
    explicit Joint(size_t count) : size(count) {}
    // Refuses the parts that wait for the others, and all later ones.
    void cancel(port::Shard& shard);

    const size_t size;
    std::vector<kv::Command> commands;
    std::vector<std::move_only_function<void(const kv::Reply&)>> done;
    bool is_cancelled = false;
};

class Courier {
public:
    // It is not called if the courier is destroyed first.
    using Done = std::move_only_function<void(const kv::Reply&)>;

    Courier(edge::Gateway& gateway, kv::Facet group);

    // Whether new orders have to wait for room in the budgets.
    bool is_busy() const;
    // `done` receives the report, or an error.
    void send(const Parcel& parcel, Done done);
    // Forgets the orders that wait for their turn, without calling their `done`.
    void drop_waiting() { pacer_.drop_waiting(); }
    // Like send(), but the orders leave with the other parts of `joint`, in one transaction.
    void send_jointly(Joint& joint, const Parcel& parcel, Done done);
    kv::Command command_of(queue::Call call, std::vector<Bytes> words) const;
    // For the lease, which must not wait behind orders.
    void send_urgent(kv::Command command, Done done);

    const kv::Facet facet;  // of the group that it serves

private:
    struct Load {
        std::vector<Bytes> orders{};
        std::vector<Done> done{};
        size_t paced_cost = 0;  // 0 for small orders, which do not wait
    };
    void depart(queue::Call call, Load load);
    using Answered = std::move_only_function<void(const execute::Outcome&)>;
    void execute(kv::Command command, execute::StreamId stream, Answered done);

    edge::Gateway& gateway_;
    const execute::StreamId stream_, urgent_stream_;
    std::map<queue::Call, Load> waiting_;
    Pacer pacer_;
    edge::Anchor<Courier> anchor_{*this};
};

}  // namespace asterias::edge_amqp
