// edge/amqp/courier.h: takes the commands of one door to the store, within the budgets of the
// gateway. The small orders of all sessions in one turn share a command, so the leader reads and
// writes their queues once. Larger orders take turns (pacer.h). Threading: one shard.
#pragma once

#include <map>

#include "edge/amqp/pacer.h"
#include "edge/shared/lifetime.h"
#include "facet/queue/orders.h"
#include "service/execute/execute.h"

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
