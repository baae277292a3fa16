// service/ap/links.h: carries orders to the copies of rings. The orders of a turn for one copy
// leave in a few calls, and so share a log entry there.
//
// 1. An order to a copy that can no longer be reached ends at once, as one that may have happened.
//    Only cells on their way to an awaited copy wait for its next connection.
// 2. No order leaves after its deadline. So no old state of a cell arrives much later than
//    kOrderTime after it was read, which is what the end of tombstones waits for.
// Threading: one shard.
#pragma once

#include <map>

#include "facet/ap/orders.h"
#include "port/sync.h"
#include "service/ap/absences.h"
#include "service/ap/placement.h"
#include "service/router/router.h"
#include "wire/errors/kinds.h"

namespace asterias::ap {

inline constexpr Duration kOrderTime = seconds(10);

struct Heard {
    std::optional<Report> report{};
    kv::Reply reply{};  // without a report: an error, or the reply to a plain command
    LogIndex index{};

    bool is_in_doubt() const { return !report && errors::is(reply, errors::Unknown); }
    // Nothing was done, and another copy might do it.
    bool is_unavailable() const { return !report && errors::is_passing(reply); }
};

class Links {
public:
    // As the node sees the node of the copy.
    using PresenceOf = std::function<Presence(const RingCopy&)>;
    // Called once, never inside send().
    using Done = std::move_only_function<void(Heard)>;
    struct Sent {
        Call call;
        Bytes order;
        size_t cells;  // about so many are touched
    };
    static Sent prepare(const Order& order, Call call);
    static Sent prepare(const Order& order);

    // The references outlive this object.
    Links(port::Shard& shard, router::Router& router, PresenceOf presence_of)
        : shard_(shard), router_(router), presence_of_(std::move(presence_of)) {}

    // It is up, and has not failed lately.
    bool can_reach(const RingCopy* copy) const { return presence(*copy) == Presence::Up; }
    // It cannot be reached, but it is too early to go on without it (absences.h).
    bool awaits(const RingCopy* copy) const;
    // It or this node has been away lately. Requires: it can be reached.
    bool may_be_stale(const RingCopy* copy) const {
        return absences_.may_be_stale(now(), copy->id);
    }
    // It has lately refused an order, because its disk is full.
    bool is_full(const RingCopy* copy) const { return full_.contains(copy->id); }
    // Notes which of these are away. They are all copies of all rings. Returns whether any is.
    bool look_at(const Copies& copies);
    void expect_stale_copies() { absences_.expect_stale_copies(now()); }

    void send(const RingCopy& to, const Sent& order, Instant deadline, Done done);
    // All at once. The results are in the same order. The copies outlive the task.
    using Questions = std::vector<std::pair<const RingCopy*, Sent>>;
    port::Task<std::vector<Heard>> ask(Questions questions, Instant deadline);
    port::Task<Heard> ask(const RingCopy* to, Sent order, Instant deadline);
    // An ordinary command on all keys, to each of the copies.
    port::Task<std::vector<Heard>> ask_plainly(Copies copies, kv::Command command,
                                               Instant deadline);
    // Ends at a tick, and early when the links close.
    port::Task<> pause(Duration time);
    // Waits a moment for awaited copies. Returns how long, without a standstill of this shard.
    port::Task<Duration> pause_for_awaited();

    void flush();
    bool has_unsent() const { return !unsent_.empty(); }
    void tick();
    // All that waits ends soon.
    void close();
    bool is_closed() const { return is_closed_; }
    Instant now() const { return shard_.clock().now(); }

private:
    struct Batch {
        RingCopy to;
        Call call = Call::Read;
        Instant deadline{};
        std::vector<Bytes> orders{};
        std::vector<Done> done{};
        size_t cells = 0, bytes = 0;
        bool is_plain = false;
    };
    struct Gathered;

    Presence presence(const RingCopy& copy) const;
    void depart(Batch batch, kv::Command command);
    void end(uint64_t number, execute::Outcome outcome);

    port::Shard& shard_;
    router::Router& router_;
    const PresenceOf presence_of_;
    Absences absences_;
    std::vector<Batch> unsent_;
    std::map<uint64_t, Batch> under_way_;
    uint64_t departed_ = 0;
    std::map<KeyspaceId, Instant> avoided_;  // copies that have failed, and until when
    std::map<KeyspaceId, Instant> full_;
    std::multimap<Instant, std::shared_ptr<port::Signal>> pauses_;
    bool is_closed_ = false;
};

}  // namespace asterias::ap
