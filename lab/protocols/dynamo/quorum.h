// lab/protocols/dynamo/quorum.h: a store without a leader, in the manner of Dynamo. Any member
// coordinates a request: it asks the N owners of the key, and answers after R reads or W writes.
//
//   1. If owners are silent, the next members of the ring stand in. An answer counts them
//      separately, because R + W > N promises an overlap only among owners. Even then the store
//      is not linearizable.
//   2. Copies converge in three ways: hints, read repair, and the comparison of Merkle trees.
//   3. A tombstone is dropped only after all members have confirmed it, since any of them may
//      hold a hint for the key.
//   4. To change the ring, place() both rings on every member, wait until no member has hints,
//      and then place() the new ring alone.
//
// The contract is that of core/peer. The driver also calls set_time() before each call.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <variant>

#include "core/dynamo/ring.h"
#include "core/dynamo/versions.h"
#include "core/peer/peer.h"

namespace asterias::quorum {

// The copies that one member of a quorum ring holds.
//
// Invariants:
//   1. A copy that fails its checksum is dropped before it is used.
//   2. A member that drops a copy, or restarts, writes that key as a new actor. So it never uses a
//      dot twice.
//   3. A copy of a key that this member does not own has a hint for each owner, and is dropped
//      when all of them have stored it.
//   4. The tree for a member covers exactly the keys that both members own.
// Threading: none; one owner.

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

// What the members of a quorum ring send to each other.

using RequestId = TaggedCounter<struct RequestIdTag>;

struct Write {
    static constexpr std::string_view kName = "write";
    RequestId id;  // or 0 for the replay of a hint
    Key key;
    Versions versions;
};
struct Written {
    static constexpr std::string_view kName = "written";
    RequestId id;
    Key key;
    uint64_t digest;  // of what the Write carried
};
struct Read {
    static constexpr std::string_view kName = "read";
    RequestId id;
    Key key;
};
struct Found {
    static constexpr std::string_view kName = "found";
    RequestId id;
    Versions versions;
};
struct Repair {
    static constexpr std::string_view kName = "repair";
    Key key;
    Versions versions;
};
struct Branches {
    static constexpr std::string_view kName = "tree hashes";
    MerkleTree::Branch parent;
    MerkleTree::Hashes hashes;
};
struct Leaf {
    static constexpr std::string_view kName = "tree leaf";
    MerkleTree::Branch leaf;
    MerkleTree::Digests digests;
    bool is_reply;
};
// Answered by Written once the receiver holds nothing that the tombstone replaces.
struct Confirm {
    static constexpr std::string_view kName = "confirm";
    RequestId id;
    Key key;
    Versions tombstone;
};
struct Purge {
    static constexpr std::string_view kName = "purge";
    Key key;
    uint64_t digest;
};

using Message = std::variant<Write, Written, Read, Found, Repair, Branches, Leaf, Confirm, Purge>;

struct Config {
    NodeId self;
    Incarnation incarnation;
    Placement placement;
    Conflicts conflicts = Conflicts::KeepSiblings;
    bool sloppy = true;
    size_t hints_max = 10'000;    // a stand-in refuses further keys, and drops none
    uint32_t compare_ticks = 10;  // between two comparisons of trees, or 0 for never
    uint32_t grace_ticks = 30;    // longer than any request lasts and any message travels
    Duration clock_lead_max = seconds(60);
};

struct Put {
    Key key;
    std::optional<std::string> value;  // none deletes
    crdt::VectorClock context;         // of the read that this write is based on
    uint32_t quorum = 2;               // W
    Duration time_to_live{};           // or 0 for ever
};
struct Get {
    Key key;
    uint32_t quorum = 2;        // R
    crdt::VectorClock session;  // the context of an earlier answer; the read is not older
};
struct Answer {
    RequestId id;
    bool reached = false;  // a write that has not reached its quorum may still take effect
    uint32_t owners = 0, stand_ins = 0;
    std::vector<std::string> values;  // all siblings, also after a write
    crdt::VectorClock context;
};

class Core : public peer::Sender<Message> {
public:
    Core(Config config, Durable durable);

    void set_time(WallTime wall) { wall_ = wall; }
    RequestId put(const Put& put);
    RequestId get(const Get& get);
    void place(Placement placement);
    void receive(NodeId from, const Message& message);
    void tick();

    [[nodiscard]] std::vector<Answer> take_answers() { return std::exchange(answers_, {}); }
    const Durable& durable() const { return store_.durable(); }

private:
    struct Request {
        Key key;
        bool writes = false;
        uint32_t quorum = 0;
        crdt::VectorClock session;
        Versions versions;
        std::map<NodeId, uint64_t> digests;  // of the members that have replied
        uint32_t ticks = 0;
        bool answered = false;
    };
    struct Deletion {
        RequestId id;
        uint64_t digest = 0;
        peer::Members unconfirmed;
        uint32_t grace_ticks = 0;
    };

    void on(NodeId from, const Write& write);
    void on(NodeId from, const Written& written);
    void on(NodeId from, const Read& read);
    void on(NodeId from, const Found& found);
    void on(NodeId from, const Repair& repair);
    void on(NodeId from, const Branches& branches);
    void on(NodeId from, const Leaf& leaf);
    void on(NodeId from, const Confirm& confirm);
    void on(NodeId from, const Purge& purge);

    RequestId next_id() { return last_id_ = last_id_.next(); }
    void ask(RequestId id, const peer::Members& members);
    void answer_if_due(RequestId id, Request& request);
    bool has_room_for(const Key& key) const;
    bool accept(const Key& key, Versions versions);
    void replay_hints();
    void compare_trees();
    void purge_tombstones();

    Config config_;
    Store store_;
    crdt::HybridClock clock_;
    WallTime wall_;
    RequestId last_id_;
    uint64_t ticks_ = 0;
    std::map<RequestId, Request> requests_;
    std::map<Key, Deletion> deletions_;
    Key next_hint_;
    std::vector<Answer> answers_;
};

}  // namespace asterias::quorum
