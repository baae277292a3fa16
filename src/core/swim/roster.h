// core/swim/roster.h: one member's view of all members, and the updates that it still has to
// spread.
//
// Invariants:
//   1. A higher incarnation wins. Within an incarnation, left wins over dead, suspect and alive.
//   2. The queue holds only the newest state of a member, so it is bounded by their number.
//   3. Dead and left members count in no digest, and are not added if they are unknown. So each
//      member may forget them independently.
// Threading: none; one owner.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <set>
#include <tuple>

#include "base/bytes.h"
#include "core/peer/peer.h"
#include "core/swim/limits.def"

namespace asterias::swim {

inline constexpr size_t kCardBytesMax = 800;
inline constexpr size_t kUpdatesBytesMax = 1200;  // in one message

enum class State : uint8_t { Alive, Suspect, Dead, Left };

struct Update {
    NodeId member;
    Incarnation incarnation;
    State state = State::Alive;
    NodeId accuser;  // the member that raised the suspicion, if the state is Suspect
    Bytes card;      // the member's own metadata for this incarnation

    bool is_gone() const { return state >= State::Dead; }
    size_t bytes_max() const { return 33 + card.size(); }
    auto fields(this auto& m) {
        return std::tie(m.member, m.incarnation, m.state, m.accuser, m.card);
    }
};

class Roster {
public:
    // `founders` is sorted, and the same on all members. Only differences from it are stored.
    explicit Roster(std::shared_ptr<const peer::Members> founders)
        : founders_(std::move(founders)) {}

    size_t size() const { return founders_->size() + joined_.size(); }
    NodeId at(size_t index) const;
    bool knows(NodeId member) const;
    Update of(NodeId member) const;
    // Returns true if the update was new to this roster.
    bool apply(const Update& update);
    // Queues an applied update for gossip, or a known suspicion with another accuser.
    void spread(const Update& update);
    // Requires: `members` is sorted, and has only dead or left members that are not founders.
    void forget(const peer::Members& members);

    // Returns the updates that were sent least often. Each update is returned O(log size()) times.
    std::vector<Update> gossip(size_t bytes_max);
    bool quiet() const { return queue_.empty(); }

    // Members with the same view have equal digests. digests() has one for each bucket of members.
    uint64_t digest() const;
    std::vector<uint64_t> digests() const { return {digests_.begin(), digests_.end()}; }
    // Returns one message of updates for members above `after` in differing buckets, or none.
    std::vector<Update> differences(const std::vector<uint64_t>& digests, NodeId after) const;

private:
    struct Entry {
        Update update;
        uint32_t sent = 0;
    };

    std::shared_ptr<const peer::Members> founders_;
    peer::Members joined_;
    std::map<NodeId, Entry> entries_;
    std::set<std::pair<uint32_t, NodeId>> queue_;  // ordered by Entry::sent
    std::array<uint64_t, 32> digests_{};
};

}  // namespace asterias::swim
