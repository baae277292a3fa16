// core/dht/table.h: the contacts of a member, and which of them an operation asks.
#pragma once

#include <bit>
#include <map>
#include <vector>

#include "base/ids.h"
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

}  // namespace asterias::dht
