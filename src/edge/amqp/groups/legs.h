// edge/amqp/groups/legs.h: the sessions of one channel, one in each group of queues that it uses.
// They appear to the channel as one source of deliveries (claims.h).
// Threading: one shard.
#pragma once

#include "edge/amqp/groups/claims.h"
#include "edge/amqp/holder.h"

namespace asterias::edge_amqp {

using queue::Group, queue::kOwner;

// The leases of one door, one in each group.
class AmqpGatewayLeases {
public:
    AmqpGatewayLeases(AmqpGatewayLease& first, Duration lease_time)
        : of_owner(first), lease_time_(lease_time) {}

    AmqpGatewayLease& of(Group group);
    bool has_sessions() const;
    void release();

    AmqpGatewayLease& of_owner;

private:
    const Duration lease_time_;
    std::map<Group, AmqpGatewayLease> others_;
};

class Legs {
public:
    class Owner {
    public:
        // False if the callbacks of the items must not be called any more.
        virtual bool wants_results() const = 0;
        virtual void on_progress() = 0;
        virtual void on_blocked() = 0;
        virtual void on_bounced(Group group, std::deque<Session::Item> items) = 0;
        virtual void on_fault(const amqp::Fault& fault, const Step& step) = 0;
        // Called when a session is lost, and when close() has ended the last one.
        virtual void on_ended(const amqp::Fault* fault) = 0;

    protected:
        ~Owner() = default;
    };

    // Opens the session at the owner. `channel` receives the deliveries.
    Legs(AmqpGatewayLeases& holders, Bytes connection, Owner& owner, Session::Listener& channel);
    Legs(const Legs&) = delete;

    // Opens the session if necessary. Requires: neither close() nor abandon() was called.
    Session& in(Group group);
    std::vector<Group> groups() const;
    Group group_of_consumer(uint64_t consumer) const;
    // The bytes of the steps that wait in the session at the owner.
    size_t queued_at_owner() const;
    bool is_blocked() const;

    // Call it when the channel has ordered the step, to free its room under the prefetch.
    void note_ordered(const Step& step);
    // Call it when the step has run in this group.
    void note_result(Group group, const Step& step, const QueueOutcome& outcome);
    // From now on, the channel cannot tell the oldest claim of a group, and the prefetch is shared.
    void spread() { is_spread_ = true; }
    bool is_spread() const { return is_spread_; }
    void stop_deliveries() { channel_ = nullptr; }
    void flush_later();
    void close();
    // The owner receives no further calls.
    void abandon();

private:
    struct Leg final : Session::Listener {
        Leg(Legs& legs, Group number) : all(legs), group(number) {}

        bool wants_results() const override { return all.owner_.wants_results(); }
        bool wants_claims() override;
        bool on_claim(const Claim& claim) override;
        uint64_t oldest_claim() const override;
        void on_progress() override { all.owner_.on_progress(); }
        void on_blocked(std::string_view why) override;
        void on_bounced(std::deque<Session::Item> items) override {
            all.owner_.on_bounced(group, std::move(items));
        }
        void on_fault(const amqp::Fault& fault, const Step& step) override {
            all.owner_.on_fault(fault, step);
        }
        void on_ended(const amqp::Fault* fault) override;

        Legs& all;
        const Group group;
        Session* session = nullptr;  // null once it has ended or is abandoned
        Settled settled;
        uint64_t awaited = 0;  // the claim of a Get that is not delivered yet, or 0
        bool is_blocked = false;
    };

    void call_next_turn();

    AmqpGatewayLeases& holders_;
    const Bytes connection_;
    Owner& owner_;
    Session::Listener* channel_;
    std::map<Group, Leg> legs_;
    std::map<uint64_t, Group> consumers_;  // those that are not at the owner
    SharedPrefetch prefetch_;
    uint64_t limit_ = 0;
    bool is_paused_ = false, is_spread_ = false;

public:
    std::string why_blocked;  // the reason of the last session that was blocked
};

}  // namespace asterias::edge_amqp
