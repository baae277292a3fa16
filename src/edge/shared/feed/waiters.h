// edge/shared/feed/waiters.h: the commands of a gateway that wait for a key, in a queue for each
// key. A queue subscribes to its key once, however many commands it has.
//
// Invariant: after each change of a key, the first command of its queue tries again. A command that
// succeeds, or leaves with such a try still to do, calls the next ones.
//
// While the subscription of a queue is not open, the queue asks every 100 ms whether its key
// exists. That is so during an election, and after an upgrade until it is finalized.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "core/store/record.h"
#include "edge/shared/context.h"

namespace asterias::edge {

// What a command waits for.
struct Awaited {
    uint16_t database = 0;
    kv::Type type = kv::Type::List;
    Bytes key;
    std::optional<Bytes> group{};  // of XREADGROUP
    auto operator<=>(const Awaited&) const = default;

    // XREAD takes nothing away, so each change is for all commands of its queue.
    bool is_for_all() const { return type == kv::Type::Stream && !group; }
};

class Waiter {
public:
    // False if its client is about to go.
    virtual bool wants_change() const = 0;
    virtual bool is_resting() const = 0;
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
    void look_later();
    void look();

    Context& gateway_;
    std::map<Awaited, std::unique_ptr<Queue>> queues_;
    std::set<Awaited> blind_;
    std::map<Awaited, Instant> unused_;  // they stay subscribed for the next command
    uint64_t tickets_ = 0;
    Timer timer_;
};

}  // namespace asterias::edge
