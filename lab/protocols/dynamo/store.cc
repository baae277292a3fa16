#include "lab/protocols/dynamo/store.h"

#include <utility>

#include "base/hash.h"
#include "base/mutant.h"
#include "base/prng.h"

namespace asterias::quorum {
namespace {

peer::Members united(peer::Members members, const peer::Members& more) {
    for (const NodeId member : more)
        if (!peer::contains(members, member)) members.push_back(member);
    return members;
}

}  // namespace

void MerkleTree::set(const std::string& key, uint64_t digest) {
    const uint64_t key_hash = stable_hash(key);
    const auto weight = [&](uint64_t of) { return of == 0 ? 0 : Prng(key_hash ^ of).next(); };
    const auto leaf = static_cast<Branch>(kLeaves + key_hash % kLeaves);
    const uint64_t before = std::exchange(leaves_[leaf][key], digest);
    if (digest == 0) leaves_[leaf].erase(key);
    const uint64_t change = weight(digest) - (MUTANT(quorum_tree_keeps_past) ? 0 : weight(before));
    for (Branch branch = leaf; branch != kRoot; branch /= kFanOut)
        sums_[branch] += change;
}

MerkleTree::Hashes MerkleTree::children(Branch branch) const {
    Hashes hashes{};
    for (Branch i = 0; i < kFanOut; ++i)
        if (const auto sum = sums_.find(branch * kFanOut + i); sum != sums_.end())
            hashes[i] = sum->second;
    return hashes;
}

MerkleTree::Digests MerkleTree::keys(Branch leaf) const {
    const auto found = leaves_.find(leaf);
    return found == leaves_.end() ? Digests() : found->second;
}

peer::Members Placement::holders(const Key& key) const {
    return next ? united(owners(key), next->walk(key, copies)) : owners(key);
}

peer::Members Placement::members() const {
    return next ? united(ring->members(), next->members()) : ring->members();
}

Store::Store(NodeId self, Incarnation incarnation, Placement placement, Conflicts conflicts,
             Durable durable)
    : self_(self),
      conflicts_(conflicts),
      durable_(std::move(durable)),
      last_epoch_(MUTANT(quorum_actor_reused) ? 0 : incarnation.value << 40) {
    place(std::move(placement));
    if (MUTANT(quorum_hints_not_durable)) durable_.hints.clear();
}

Versions Store::read(const Key& key) {
    const auto found = durable_.copies.find(key);
    if (found == durable_.copies.end()) return {};
    const auto& [versions, checksum] = found->second;
    if (versions.digest() == checksum || MUTANT(quorum_checksum_ignored)) return versions;
    drop(key);
    return {};
}

Versions Store::write(const Key& key, const crdt::VectorClock& context, Version version) {
    Versions versions = read(key);
    uint64_t& epoch = epochs_[key];
    if (epoch == 0) epoch = ++last_epoch_;
    versions.write({self_, epoch}, context, std::move(version));
    merge(key, versions);
    return read(key);
}

void Store::merge(const Key& key, const Versions& versions) {
    const Versions before = read(key);
    Versions merged = before;
    merged.merge(versions, conflicts_);
    if (merged == before) return;
    if (merged.deleted())
        tombstones_.insert(key);
    else
        tombstones_.erase(key);
    const uint64_t digest = merged.digest();
    durable_.copies[key] = {std::move(merged), digest};
    index(key, digest);
    add_hints(key);
}

void Store::drop(const Key& key) {
    index(key, 0);
    durable_.copies.erase(key);
    durable_.hints.erase(key);
    epochs_.erase(key);
    tombstones_.erase(key);
}

void Store::handed_over(const Key& key, NodeId member, uint64_t digest) {
    const auto hint = durable_.hints.find(key);
    if (hint == durable_.hints.end() || durable_.copies.at(key).checksum != digest) return;
    std::erase(hint->second, member);
    if (!hint->second.empty()) return;
    durable_.hints.erase(hint);
    if (!owns(key)) drop(key);
}

void Store::place(Placement placement) {
    placement_ = std::move(placement);
    trees_.clear();
    durable_.hints.clear();
    for (const auto& [key, copy] : durable_.copies) {
        if (copy.versions.deleted()) tombstones_.insert(key);
        index(key, copy.checksum);
        add_hints(key);
    }
}

void Store::index(const Key& key, uint64_t digest) {
    if (!owns(key)) return;
    for (const NodeId holder : placement_.holders(key))
        if (holder != self_) trees_[holder].set(key, digest);
}

// A stand-in passes its copy to all holders, and an owner to those that the next ring adds.
void Store::add_hints(const Key& key) {
    peer::Members targets = placement_.holders(key);
    if (std::erase(targets, self_) > 0) {
        if (MUTANT(quorum_no_handoff)) return;
        for (const NodeId owner : placement_.owners(key))
            std::erase(targets, owner);
    }
    if (!targets.empty()) durable_.hints[key] = std::move(targets);
}

}  // namespace asterias::quorum
