// core/dht/kademlia.h: one member of a distributed hash table, with values and providers of files.
//
// The contract is that of core/peer. Each operation is a look-up, and a write then stores at the
// kCopies nearest members that answered.
//   1. Each operation that returns an id ends with exactly one DhtOutcome.
//   2. A put is newer than every value that its look-up has seen, whatever the clocks show.
//   3. If a member near a key joins or leaves, one holder restores the copies. The others receive
//      its request, and postpone their own repair.
//   4. Without such changes, a key costs one look-up in hours. Nothing is probed: the driver
//      reports the members.
// Threading: none; one owner. Reference: Maymounkov and Mazières, Kademlia, 2002, section 2.
#pragma once

#include <bit>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/prng.h"
#include "base/time.h"
#include "core/dht/limits.def"
#include "core/dht/messages.h"
#include "core/peer/peer.h"

namespace asterias::dht {

// The contacts of a member: up to kCopies in each subtree of positions that the member is not in.
// Threading: none; one owner.

inline uint64_t distance(NodeId member, uint64_t position) {
    return peer::position_of(member) ^ position;
}

class Table {
public:
    explicit Table(NodeId self) : self_(self) {}

    // A full bucket keeps its old contacts.
    void add(NodeId member);
    void remove(NodeId member);
    // Up to kCopies contacts, the nearest first.
    peer::Members nearest_to(uint64_t position) const;
    // True if fewer than kCopies contacts are nearer to the position than `member`.
    bool is_near(NodeId member, uint64_t position) const;

private:
    peer::Members& bucket_of(NodeId member);

    NodeId self_;
    std::vector<peer::Members> buckets_;  // by the length of the prefix shared with this member
};

// Whom one operation asks, and when it has asked enough.
//
// A round asks the three nearest candidates. When the nearest one has answered, the next round asks
// all that are still needed. A late candidate is asked again, and no round waits for it.
// Threading: none; one owner.

inline constexpr size_t kParallel = 3;  // Kademlia's alpha
inline constexpr uint32_t kLateTicks = 2, kSilentTicks = 30;

// Whether a request that has waited so long is sent again.
constexpr bool is_resent_at(uint32_t ticks) {
    return ticks >= kLateTicks && std::has_single_bit(ticks);
}

class Lookup {
public:
    struct Goal {
        size_t width;  // so many of the nearest members have to answer
        bool waits_for_late = true;
    };
    struct Overdue {
        peer::Members late, silent;
    };

    // This member counts as a candidate that has answered.
    Lookup(NodeId self, uint64_t position, const peer::Members& contacts);

    // False if the answer was not awaited.
    bool on_answer(NodeId from, const peer::Members& contacts);
    [[nodiscard]] peer::Members next_round(size_t width);
    [[nodiscard]] Overdue tick();

    bool has_reached(Goal goal) const;
    // Returns members that have answered, the nearest first.
    peer::Members nearest(size_t count) const;
    // The length of the chain of contacts that led to a candidate, or 0 for this member.
    uint32_t hops_to(NodeId member) const;

private:
    enum class Progress : uint8_t { Known, Asked, Late, Silent, Answered };
    struct Candidate {
        NodeId member;
        uint32_t hops = 0, ticks = 0;
        Progress progress = Progress::Known;
    };

    uint64_t position_;
    std::map<uint64_t, Candidate> candidates_;  // by distance
};

// The values and the lists of providers that one member stores, in memory.
// A full member refuses new keys, and never evicts a value. Threading: none; one owner.

inline constexpr Duration kProviderLife = std::chrono::hours(3);

class Records {
public:
    struct Held {
        Version version;
        std::string bytes;
        Instant expires, dropped, repair_due;
    };

    // Stores the value unless a newer one is stored. Returns false if there is no room.
    bool store(const std::string& key, const Value& value, Instant now);
    Value value_of(const std::string& key, Instant now) const;
    Held* find(const std::string& key);
    std::map<std::string, Held>& values() { return values_; }
    size_t value_count() const { return values_.size(); }

    // Returns false if there is no room for the provider.
    bool set_provider(uint64_t position, NodeId member, Holding holding, Instant now);
    std::vector<NodeId> providers_of(uint64_t position) const;

    void expire(Instant now);

private:
    struct Provider {
        NodeId member;
        Holding holding;
        Instant expires;
    };

    std::map<std::string, Held> values_;
    std::map<uint64_t, std::vector<Provider>> providers_;  // the oldest first
};

inline constexpr Duration kTick = milliseconds(100);

using OperationId = TaggedId<struct OperationIdTag>;

struct DhtOutcome {
    OperationId id;
    uint64_t position = 0;
    NodeId nearest{};
    uint32_t hops = 0;  // to the nearest member
    uint32_t requests = 0, replies = 0;
    uint32_t answered = 0, silent = 0;  // members; this one has always answered
    uint32_t copies = 0, full = 0;      // members that took a write, or had no room for it
    std::optional<std::string> value{};
    peer::Members providers{};
};

class Kademlia : public peer::Sender<Message> {
public:
    Kademlia(NodeId self, Prng prng) : Sender(self), prng_(prng), table_(self) {}

    // Offers a contact to the table.
    void meet(NodeId member) { table_.add(member); }
    // A member is new, has come back, or has restarted without its records.
    void on_joined(NodeId member);
    void on_left(NodeId member);
    // True once after the table has lost contacts. The driver may then offer others.
    bool take_lost_contacts() { return std::exchange(has_lost_contacts_, false); }

    OperationId look_up(uint64_t position);
    // Requires: the arguments keep the bounds of messages.h. A life of 0 deletes the value.
    OperationId put(std::string key, std::string bytes, Duration life, WallTime wall);
    OperationId get(std::string key);
    // Announces this member as a provider, now and again later, until it holds Nothing.
    OperationId provide(uint64_t position, Holding holding);
    OperationId find_providers(uint64_t position);

    void receive(NodeId from, const Message& message);
    // Timeouts count the calls, and lifetimes add up `elapsed`.
    void tick(Duration elapsed = kTick);
    [[nodiscard]] std::vector<DhtOutcome> take_outcomes() { return std::exchange(outcomes_, {}); }

    const Records& records() const { return records_; }

private:
    enum class Kind : uint8_t { Nearest, Get, Providers, Put, Provide, Repair, Renew };
    struct Operation {
        Kind kind;
        std::string key;
        Value value;  // to be put
        Lookup lookup;
        DhtOutcome outcome;
        Value newest{};
        std::map<NodeId, Version> versions{};
        std::optional<Message> write{};  // set when the look-up has ended
        peer::Members unconfirmed{};
        uint32_t write_ticks = 0;

        bool is_upkeep() const { return kind == Kind::Repair || kind == Kind::Renew; }
    };
    struct Announcement {
        Holding holding = Holding::Nothing;
        uint64_t reach = UINT64_MAX;  // the distance of the farthest member that stores it
        Instant due{};
    };

    OperationId start(Kind kind, uint64_t position, std::string key = {}, Value value = {});
    Find question_of(const Operation& operation) const;
    void ask(Operation& operation, const peer::Members& members);
    void absorb(Operation& operation, NodeId from, const Found& found);
    void advance(Operation& operation);
    std::optional<Message> write_of(const Operation& operation);
    void begin_write(Operation& operation);
    void finish(Operation& operation);
    void tick(Operation& operation);

    Found answer(const Find& find);
    Stored answer(NodeId from, const Store& store);
    Stored answer(NodeId from, const Provide& provide);
    void on(NodeId from, const Find& find) { send(from, answer(find)); }
    void on(NodeId from, const Store& store) { send(from, answer(from, store)); }
    void on(NodeId from, const Provide& provide) { send(from, answer(from, provide)); }
    void on(NodeId from, const Found& found);
    void on(NodeId from, const Stored& stored);

    Instant draw_after(Duration least, Duration most);
    void repair_around(NodeId member);
    void start_upkeep();
    void plan_upkeep(const Operation& ended);

    Prng prng_;
    Table table_;
    Records records_;
    Instant now_{}, sweep_due_{};
    bool has_lost_contacts_ = false;
    std::map<OperationId, Operation> operations_;
    std::map<uint64_t, Announcement> announcements_;
    std::vector<std::string> repairs_;  // keys that were due at the last sweep
    std::vector<DhtOutcome> outcomes_;
};

}  // namespace asterias::dht
