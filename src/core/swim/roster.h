// core/swim/roster.h: what one member believes about all members, and what it still has to
// spread.
//
// Invariants:
//   1. A higher incarnation wins. Within an incarnation, left wins over dead, suspect and alive.
//   2. The queue holds only the newest state of a member, so it is bounded by their number.
//   3. Members that are gone count in no digest, and are not taken up if they are unknown. So each
//      member may forget them at a time of its own.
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
    NodeId accuser;  // of a suspect
    Bytes card;      // what the member says about itself in this incarnation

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
    // True if it was news.
    bool apply(const Update& update);
    // Queues what was applied, or a suspicion again under the name of another accuser.
    void spread(const Update& update);
    // Requires: they are gone, ascending, and no founders.
    void forget(const peer::Members& members);

    // The updates that were sent least often. Each is returned O(log size()) times.
    std::vector<Update> gossip(size_t bytes_max);
    bool quiet() const { return queue_.empty(); }

    // Equal on members that believe the same: about all members, and about each bucket of them.
    uint64_t digest() const;
    std::vector<uint64_t> digests() const { return {digests_.begin(), digests_.end()}; }
    // One message of the members behind `after` in the buckets that differ; empty at the end.
    std::vector<Update> differences(const std::vector<uint64_t>& digests, NodeId after) const;

private:
    struct Entry {
        Update update;
        uint32_t sent = 0;
    };

    std::shared_ptr<const peer::Members> founders_;
    peer::Members joined_;
    std::map<NodeId, Entry> entries_;
    std::set<std::pair<uint32_t, NodeId>> queue_;  // by Entry::sent
    std::array<uint64_t, 32> digests_{};
};

}  // namespace asterias::swim
