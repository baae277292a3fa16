// lab/protocols/dynamo/store.h: the copies that one member of a quorum ring holds.
//
// Invariants:
//   1. A copy that fails its checksum is dropped before it is used.
//   2. A member that drops a copy, or restarts, writes that key as a new actor. So it never uses a
//      dot twice.
//   3. A copy of a key that this member does not own has a hint for each owner, and is dropped
//      when all of them have stored it.
//   4. The tree for a member covers exactly the keys that both members own.
// Threading: none; one owner.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>

#include "core/dynamo/ring.h"
#include "core/dynamo/versions.h"
#include "core/peer/peer.h"

namespace asterias::quorum {

// A tree of hashes over keys and the digests of their values. Two members find the keys that differ
// by descending only into the branches that differ.
//
// A branch holds the sum of the hashes below it. So a change updates one path, and equal contents
// give equal trees in any order of changes. It detects accidents, not forgery. Threading: a value.
class MerkleTree {
public:
    // The children of branch b are b * kFanOut + i.
    using Branch = uint32_t;
    static constexpr Branch kRoot = 1, kFanOut = 16, kLeaves = 65'536;
    using Hashes = std::array<uint64_t, kFanOut>;
    using Digests = std::map<std::string, uint64_t>;

    static bool is_leaf(Branch branch) { return branch >= kLeaves; }

    // The digest 0 removes the key.
    void set(const std::string& key, uint64_t digest);
    Hashes children(Branch branch) const;
    Digests keys(Branch leaf) const;

private:
    std::unordered_map<Branch, uint64_t> sums_;
    std::unordered_map<Branch, Digests> leaves_;
};

using Key = std::string;

// Members have to agree on it by other means, such as a Raft group.
struct Placement {
    std::shared_ptr<const Ring> ring;
    std::shared_ptr<const Ring> next;  // while the ring changes
    uint32_t copies = 3;               // N

    // The members that serve reads and count for a quorum.
    peer::Members owners(const Key& key) const { return ring->walk(key, copies); }
    // The members that receive writes: the owners in both rings.
    peer::Members holders(const Key& key) const;
    peer::Members members() const;
};

struct Durable {
    struct Copy {
        Versions versions;
        uint64_t checksum = 0;
    };
    std::map<Key, Copy> copies;
    std::map<Key, peer::Members> hints;  // the members that still have to receive the copy
};

class Store {
public:
    // `incarnation` is higher at each start of the member, even if it has lost its disk.
    Store(NodeId self, Incarnation incarnation, Placement placement, Conflicts conflicts,
          Durable durable);

    Versions read(const Key& key);
    Versions write(const Key& key, const crdt::VectorClock& context, Version version);
    void merge(const Key& key, const Versions& versions);
    void drop(const Key& key);
    // `member` has stored the copy with this digest.
    void handed_over(const Key& key, NodeId member, uint64_t digest);
    void place(Placement placement);

    bool has(const Key& key) const { return durable_.copies.contains(key); }
    bool owns(const Key& key) const { return peer::contains(placement_.holders(key), self_); }
    const Placement& placement() const { return placement_; }
    const MerkleTree& tree_for(NodeId member) { return trees_[member]; }
    const std::set<Key>& tombstones() const { return tombstones_; }
    const Durable& durable() const { return durable_; }

private:
    void index(const Key& key, uint64_t digest);
    void add_hints(const Key& key);

    NodeId self_;
    Placement placement_;
    Conflicts conflicts_;
    Durable durable_;
    uint64_t last_epoch_;
    std::map<Key, uint64_t> epochs_;
    std::map<NodeId, MerkleTree> trees_;
    std::set<Key> tombstones_;
};

}  // namespace asterias::quorum
