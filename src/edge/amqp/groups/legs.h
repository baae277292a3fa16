// edge/amqp/groups/legs.h: the sessions of one channel, one in each group of queues that it uses.
// They appear to the channel as one source of deliveries (legs.h).
// Threading: one shard.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "edge/amqp/gateway_lease.h"
#include "facet/queue/groups/places.h"

namespace asterias::edge_amqp {

// What a channel has to know about its deliveries if they come from several groups of queues.
// Threading: values.

// Each group numbers its claims by itself. A channel sees the group in the top byte of the number.
inline constexpr int kClaimBits = 56;
constexpr uint64_t claim_in(queue::Group group, uint64_t own) { return group << kClaimBits | own; }
constexpr queue::Group group_of_claim(uint64_t claim) { return claim >> kClaimBits; }
constexpr uint64_t own_number_of(uint64_t claim) { return claim % (uint64_t{1} << kClaimBits); }

// Finds the oldest claim of one group that is not settled.
class Settled {
public:
    uint64_t oldest() const { return oldest_; }
    void add(uint64_t first, uint64_t count);

private:
    uint64_t oldest_ = 1;
    std::map<uint64_t, uint64_t> beyond_;  // the first and the end of each range; none adjoin
};

// The prefetch of a whole channel. Each group applies it to its own claims, and this class applies
// it to their sum. Groups whose claims had to wait take turns.
class SharedPrefetch {
public:
    void set_limit(uint64_t limit) { limit_ = limit; }
    // Returns the waiting group that may deliver now.
    std::optional<queue::Group> next() const;
    bool is_waiting(queue::Group group) const;
    // Returns true if the group may deliver a claim now. Otherwise the group waits for its turn.
    bool admits(queue::Group group);
    void end_turn(queue::Group group) { std::erase(turns_, group); }
    void add(uint64_t claim);
    void remove(uint64_t first, uint64_t count);

private:
    bool has_room() const { return limit_ == 0 || unacked_.size() < limit_; }

    uint64_t limit_ = 0;
    std::set<uint64_t> unacked_;  // only those that were delivered under a limit
    std::deque<queue::Group> turns_;
};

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
