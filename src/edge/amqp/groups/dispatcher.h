// edge/amqp/groups/dispatcher.h: takes the steps of one channel to the groups of their queues
// (docs/internals/adr/0072-queue-groups.md). It has the interface and the promises of a Session.
// 1. At first, all steps go straight to the owner's session. A channel that uses only queues of
//    that group never does more.
// 2. After the owner has answered kElsewhere once, the steps leave in waves. A wave is a run of
//    messages and acknowledgements, a transaction, or any other single step. It begins when the
//    wave before it has run in all groups, and uses either only cached places or only fresh ones.
// 3. A group that answers kElsewhere runs none of its later steps. These go again, in order, to the
//    groups that have not run them. So a queue receives the messages of a channel in order.
// 4. The results reach the channel in the order of the steps, each after all its groups have it.
// Threading: one shard. The listener is called only from callbacks of the shard.
#pragma once

#include <bitset>

#include "edge/amqp/groups/legs.h"
#include "edge/queue/groups/directory.h"

namespace asterias::edge_amqp {

class Dispatchers;

class Dispatcher final : private Legs::Owner {
public:
    Dispatcher(Dispatchers& all, Bytes connection, Session::Listener& listener);
    Dispatcher(const Dispatcher&) = delete;

    size_t queued_bytes() const { return legs_.is_spread() ? bytes_ : legs_.queued_at_owner(); }
    void add(Session::Item item);
    void after_steps(std::move_only_function<void()> action);
    void close();
    void abandon();
    void flush_later() { legs_.flush_later(); }

private:
    struct Entry {
        Session::Item item;
        QueueOutcome outcome{};
        std::bitset<kv::kQueueGroupsMax + 1> done_in{};
        size_t answer = 0;  // the index of its route, if it needs one
        size_t parts = 0;   // that are under way
        bool is_sent = false, was_bounced = false;
        bool is_declared = false;  // the owner has run this declaration, and its home has not
    };
    struct Part {
        Entry* entry;
        Step step;
    };
    using PartsByGroup = std::map<Group, std::vector<Part>>;

    bool wants_results() const override { return listener_ || legs_.is_spread(); }
    void on_progress() override;
    void on_blocked() override;
    void on_bounced(Group group, std::deque<Session::Item> items) override;
    void on_fault(const amqp::Fault& fault, const Step& step) override;
    void on_ended(const amqp::Fault* fault) override;

    void push(Session::Item item);
    void pop();
    void advance_later();
    void advance();
    // Returns a callback that ends the wait for the directory, and pauses after an error.
    edge_queue::Finished wait();
    size_t wave_size() const;
    static bool needs_route(const Entry& entry);
    void look_up(size_t wave);
    void send_wave(size_t wave, const std::vector<queue::Route>& routes);
    void divide(Entry& entry, const queue::Route* route, PartsByGroup& parts);
    void send_parts(PartsByGroup parts, bool is_atomic);
    void on_result(Group group, const Step& step, const QueueOutcome& outcome);
    void report_results();
    // Drops the steps that have not left, and closes the sessions.
    void stop();

    Dispatchers& all_;
    Session::Listener* listener_;
    Legs legs_;
    std::deque<Entry> entries_;
    size_t bytes_ = 0;
    std::map<Group, std::deque<Entry*>> under_way_;  // has no empty list
    std::shared_ptr<Joint> joint_;                   // of the last transaction over groups
    std::vector<queue::QueueLocation> stale_;        // the places of the steps that were bounced
    size_t misses_ = 0;                              // waves with a bounce since the last result
    bool sends_properties_ = false;                  // a route has depended on them
    bool is_waiting_ = false, will_advance_ = false, will_close_ = false, has_stopped_ = false;
    edge::Timer pause_;
    edge::Anchor<Dispatcher> anchor_{*this};
};

// The dispatchers of one door.
class Dispatchers {
public:
    Dispatchers(AmqpGatewayLease& first, Duration lease_time) : holders(first, lease_time) {}

    // The dispatcher lives until it has told its listener that it has ended, or until it has ended
    // after Dispatcher::abandon().
    Dispatcher& open(Session::Listener& listener, Bytes connection);
    // Destroys the dispatcher later.
    void remove(const Dispatcher& dispatcher);
    edge::Gateway& gateway() const { return holders.of_owner.gateway; }

    AmqpGatewayLeases holders;

private:
    std::map<const Dispatcher*, std::unique_ptr<Dispatcher>> open_;
};

}  // namespace asterias::edge_amqp
