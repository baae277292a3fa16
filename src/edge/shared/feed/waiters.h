// edge/shared/feed/waiters.h: the commands of a gateway that wait for a key, in a queue for each
// key. A queue subscribes to its key once, however many commands it has.
//
// Invariant: after each change of a key, the first command of its queue tries again. A command that
// succeeds, or leaves with such a try still to do, calls the next ones.
//
// With several shards, "first" is by the WaitingOrder of the node, and a call travels to the shard
// of that command. If the command has left by then, the call goes on to the next one. Tries of two
// shards may overtake each other, so they run together only if the key has an element for each.
//
// While the subscription of a queue is not open, the queue asks every 100 ms whether its key
// exists. That is so during an election, and after an upgrade until it is finalized.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "edge/shared/context.h"
#include "edge/shared/feed/waiting_order.h"

namespace asterias::edge {

class Waiter {
public:
    // False if its client is about to go.
    virtual bool wants_change() const = 0;
    virtual bool is_resting() const = 0;
    // False if it may take several elements.
    virtual bool takes_one() const = 0;
    // It tries now, or again if the try that is on its way finds nothing. Must not call Waiters.
    virtual void call() = 0;

protected:
    ~Waiter() = default;
};

class Waiters {
public:
    explicit Waiters(Context& gateway);
    ~Waiters();

    // Before the first try. Returns a ticket, which is above all earlier ones.
    uint64_t add(const std::vector<Awaited>& keys, Waiter& waiter);
    // The first try has found nothing.
    void watch(const std::vector<Awaited>& keys);
    void remove(const std::vector<Awaited>& keys, uint64_t ticket);
    // Calls the first command of each queue, and resting ones up to `count` in all.
    void call(const std::vector<Awaited>& keys, size_t count);

private:
    class Queue;
    using Chosen = std::map<uint64_t, Waiter*>;  // by ticket
    // Among the commands from the ticket `from` on. It may pass the call on to another shard.
    void choose(const Awaited& key, uint64_t from, size_t count, Chosen& chosen);
    void call_resting(const Awaited& key, const std::vector<WaitingOrder::WaitingPlace>& places);
    void look_later();
    void look();

    Context& gateway_;
    WaitingOrder* const order_;  // null if the node has one shard
    std::map<Awaited, std::unique_ptr<Queue>> queues_;
    std::set<Awaited> blind_;
    std::map<Awaited, Instant> unused_;  // they stay subscribed for the next command
    uint64_t tickets_ = 0;
    Timer timer_;
};

}  // namespace asterias::edge
