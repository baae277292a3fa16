// edge/amqp/session.h: the steps of one channel or connection on their way to the store
// (facet/queue/orders.h).
// 1. One command is under way at a time, and takes all steps that have come meanwhile. So steps
//    take effect in order, and once, whatever is retried.
// 2. A command is sent again until it is answered or the holder is lost. If it may have run, it is
//    sent unchanged.
// 3. After a step has failed, the steps behind it are dropped and the session closes.
// Threading: one shard. It calls its listener only from callbacks of the shard.
#pragma once

#include <deque>

#include "base/backoff.h"
#include "edge/amqp/courier.h"

namespace asterias::edge_amqp {

class Holder;
using queue::Claim, queue::Outcome, queue::Step, queue::Verb;

class Session {
public:
    class Listener {
    public:
        // False if it takes none now. It calls flush_later() when it does again.
        virtual bool wants_claims() { return false; }
        virtual bool on_claim(const Claim& /*claim*/) { return false; }
        // The first claim for which the listener will still send a step, or UINT64_MAX.
        virtual uint64_t oldest_claim() const { return UINT64_MAX; }
        // Behind the results of a command.
        virtual void on_progress() {}
        // The store has no room for messages, or has it again: then `why` is empty.
        virtual void on_blocked(std::string_view /*why*/) {}
        // The step has failed, and the listener has to abandon() the session.
        virtual void on_fault(const amqp::Fault& fault, const Step& step) = 0;
        // The session is gone. Without a fault, close() has ended it.
        virtual void on_ended(const amqp::Fault* fault) = 0;

    protected:
        ~Listener() = default;
    };
    using Then = std::move_only_function<void(const Step&, const Outcome&)>;
    struct Item {
        Step step;
        Then then{};        // called unless the step fails, or the session is abandoned first
        size_t joined = 0;  // so many items, from this one on, take effect together or not at all
    };

    Session(Holder& holder, Bytes id, Bytes connection, Listener& listener);
    Session(const Session&) = delete;

    const Bytes& id() const { return id_; }
    size_t queued_bytes() const { return queued_bytes_; }
    void add(Item item);
    // Calls `action` when the earlier steps have run, which may be at once.
    void after_steps(std::move_only_function<void()> action);
    // Behind the steps so far. Claims that were not acknowledged go back to their queues.
    void close();
    // The same, and the listener hears nothing more.
    void abandon();
    void flush_later();

    // For the holder.
    bool has_consumed() const { return has_consumed_; }
    void on_bell(const std::optional<Bytes>& news);
    void end(const amqp::Fault* fault);

private:
    void flush();
    size_t steps_for_next_command() const;
    void form_command(size_t steps);
    void send();
    void on_reply(const kv::Reply& reply);
    void on_error(std::string_view error);
    void take_results(const queue::Report& report);
    void take_claims(const queue::Report& report);
    void fail(const amqp::Fault& fault);
    void pop_item();
    bool is_growing() const { return command_->call == queue::Call::GrowingOrders; }
    void set_blocked(std::string_view why);

    Holder& holder_;
    const Bytes id_, connection_;
    Listener* listener_;
    std::deque<Item> items_;
    size_t queued_bytes_ = 0;
    // The command that is under way, or is to be sent again. It has the first `sent_steps_` items.
    std::optional<Parcel> command_;
    size_t sent_steps_ = 0;
    bool is_in_doubt_ = false;
    bool takes_news_ = true;  // no claim has to wait for a result of that command
    uint64_t sequence_ = 0;
    bool is_open_ = false;  // the store has it
    uint64_t received_ = 1, reported_ = 1, sent_received_ = 1;
    uint64_t next_claim_ = 1;  // as far as this gateway knows
    bool was_rung_ = false, has_consumed_ = false;
    bool is_blocked_ = false, will_close_ = false, is_closing_ = false, has_ended_ = false;
    bool will_flush_ = false;
    Backoff backoff_{milliseconds(20), seconds(1)};
    edge::Timer retry_;
    edge::Anchor<Session> anchor_{*this};
};

}  // namespace asterias::edge_amqp
