// service/ap/upkeep.h: the background work for one copy on this node, in rounds.
//
// 1. The first owner of a key deletes it on all owners, once they have the same cells and agree
//    that it has expired, and no other copy may have renewed it.
// 2. Hints: cells that were written while an owner was away go to all holders.
// 3. Cells of segments that the copy does not hold go to their holders, and are then forgotten.
//    That serves stand-ins and changes of the ring alike.
// 4. The copy is compared with another one. The others take turns, in an order drawn at random.
// 5. The first owner of a segment ends its tombstones. It gives them to all holders, waits until no
//    older state can be on its way, and has all forget them. Meanwhile every copy of the ring has
//    to answer, and none may keep cells of that segment for others.
// Threading: one shard.
#pragma once

#include <set>

#include "base/prng.h"
#include "service/ap/quorums.h"

namespace asterias::ap {

inline constexpr Duration kTombstoneGrace = 3 * kOrderTime;

// As of the last round.
struct CopyState {
    uint64_t unsynced = 0;       // writes of this copy that some owner may lack
    bool keeps_hints = false;    // it has cells of segments that it does not hold
    std::vector<NodeId> away{};  // copies that it cannot reach
    size_t unequal = 0;          // copies that have not been found equal since the last difference
    // The copies that it reaches, and those of them that it has not been compared with since.
    size_t peers = 0, uncompared = 0;
};

class Upkeep {
public:
    // Null once the keyspace is gone.
    using Look = std::function<ViewPtr()>;

    // The references outlive this object.
    Upkeep(Links& links, Exchange& exchange, Figures& figures, GroupId copy, Look look,
           uint64_t seed)
        : links_(links),
          exchange_(exchange),
          figures_(figures),
          group_(copy),
          look_(std::move(look)),
          random_(seed) {}

    // Until the copy is gone, or the links close.
    port::Task<> run();
    const CopyState& state() const { return state_; }

private:
    // True if the placement or the copies that can be reached have changed.
    bool look_again();
    bool reaches_holders(size_t segment) const;
    port::Task<> sweep(const RingCopy* copy, std::vector<Item> keys);
    port::Task<> end_expired_keys();
    port::Task<> deliver_hints();
    port::Task<> hand_over(bool to_any);
    port::Task<> hand_over_keys(std::vector<Item> keys);
    port::Task<> compare_with_next();
    port::Task<> end_tombstones();
    port::Task<bool> is_kept_for_none(Mask segments);
    // Gives all tombstones from before `until` to the holders. Returns how many, or nothing after
    // a failure. `until` is set if it was 0.
    port::Task<std::optional<size_t>> give_tombstones(Mask segments, Verb verb, uint64_t& until);

    Links& links_;
    Exchange& exchange_;
    Figures& figures_;
    const GroupId group_;
    const Look look_;
    Prng random_;
    PlacementPtr placement_;
    const RingCopy* own_ = nullptr;
    Copies peers_;                // the other present copies that can be reached
    Copies turns_;                // those that are still to be compared in this pass
    std::set<GroupId> compared_;  // those of the peers that were, since they can be reached
    Mask foreign_, deliverable_, first_owned_;
    CopyState state_;
    Instant tombstones_due_;
    uint64_t tombstones_given_ = 0;  // all holders have those from before this time, or 0
};

}  // namespace asterias::ap
