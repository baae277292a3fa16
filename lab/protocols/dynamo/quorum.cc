#include "lab/protocols/dynamo/quorum.h"

#include <algorithm>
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

constexpr uint32_t kStandInTicks = 2, kTimeoutTicks = 6, kUpkeepTicks = 5;
constexpr size_t kHintBatch = 64;

HybridTime latest_label(const Durable& durable) {
    HybridTime latest;
    for (const auto& [key, copy] : durable.copies)
        if (copy.versions.digest() == copy.checksum)
            latest = std::max(latest, copy.versions.latest());
    return latest;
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

Core::Core(Config config, Durable durable)
    : Sender(config.self),
      config_(std::move(config)),
      store_(self(), config_.incarnation, config_.placement, config_.conflicts, std::move(durable)),
      clock_(config_.clock_lead_max, latest_label(store_.durable())),
      last_id_(config_.incarnation.value << 40) {}

void Core::place(Placement placement) {
    store_.place(std::move(placement));
    deletions_.clear();
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    const Placement& placement = store_.placement();
    for (auto& [id, request] : requests_) {
        if (++request.ticks >= kStandInTicks && !request.answered) {
            // Each tick reaches further around the ring.
            const size_t reach = config_.sloppy ? request.ticks : 1;
            ask(id, placement.ring->walk(request.key, reach * placement.copies));
        }
        answer_if_due(id, request);
    }
    std::erase_if(requests_, [](const auto& each) { return each.second.ticks >= kTimeoutTicks; });
    if (++ticks_ % kUpkeepTicks == 0) {
        replay_hints();
        purge_tombstones();
    }
    if (config_.compare_ticks > 0 && ticks_ % config_.compare_ticks == 0) compare_trees();
}

// --- requests ----------------------------------------------------------------------------------

RequestId Core::put(const Put& put) {
    const RequestId id = next_id();
    if (!has_room_for(put.key)) {
        answers_.push_back({.id = id});
        return id;
    }
    Version version{put.value, clock_.next(wall_), {}};
    if (put.time_to_live > Duration())
        version.expires = crdt::later_by(version.written, put.time_to_live);
    requests_[id] = {.key = put.key,
                     .writes = true,
                     .quorum = put.quorum,
                     .versions = store_.write(put.key, put.context, std::move(version))};
    ask(id, store_.placement().holders(put.key));
    return id;
}

RequestId Core::get(const Get& get) {
    const RequestId id = next_id();
    requests_[id] = {.key = get.key, .quorum = get.quorum, .session = get.session};
    ask(id, store_.placement().owners(get.key));
    return id;
}

void Core::ask(RequestId id, const peer::Members& members) {
    const Request& request = requests_.at(id);
    for (const NodeId member : members) {
        if (request.digests.contains(member)) continue;
        if (member != self() && request.writes)
            send(member, Write{id, request.key, request.versions});
        else if (member != self())
            send(member, Read{id, request.key});
        else if (request.writes)
            on(self(), Written{id, request.key, request.versions.digest()});
        else
            on(self(), Found{id, store_.read(request.key)});
    }
}

void Core::answer_if_due(RequestId id, Request& request) {
    if (request.answered) return;
    Answer answer{.id = id};
    const peer::Members owners = store_.placement().owners(request.key);
    for (const auto& [member, digest] : request.digests) {
        const bool owner = peer::contains(owners, member) || MUTANT(quorum_stand_in_as_owner);
        ++(owner ? answer.owners : answer.stand_ins);
    }
    const bool sloppy = config_.sloppy && request.ticks >= kStandInTicks;
    const bool fresh = request.versions.seen >= request.session || MUTANT(quorum_session_ignored);
    answer.reached = fresh && answer.owners + (sloppy ? answer.stand_ins : 0) >= request.quorum;
    if (!answer.reached && request.ticks < kTimeoutTicks) return;
    if (answer.reached) {
        answer.values = request.versions.values(clock_.next(wall_));
        answer.context = request.versions.seen;
    }
    request.answered = true;
    answers_.push_back(std::move(answer));
}

bool Core::has_room_for(const Key& key) const {
    return durable().hints.size() < config_.hints_max || store_.has(key) || store_.owns(key);
}

bool Core::accept(const Key& key, Versions versions) {
    if (!has_room_for(key) || !clock_.observe(versions.latest(), wall_)) return false;
    if (MUTANT(quorum_expiry_counted_from_arrival))
        for (auto& [dot, version] : versions.siblings)
            if (version.expires)
                version.expires =
                    clock_.next(wall_).plus(version.expires.value - version.written.value);
    store_.merge(key, versions);
    return true;
}

void Core::on(NodeId from, const Write& write) {
    if (accept(write.key, write.versions))
        send(from, Written{write.id, write.key, write.versions.digest()});
}

void Core::on(NodeId from, const Written& written) {
    const auto deletion = deletions_.find(written.key);
    if (deletion != deletions_.end() && deletion->second.id == written.id)
        std::erase(deletion->second.unconfirmed, from);
    store_.handed_over(written.key, from, written.digest);
    const auto request = requests_.find(written.id);
    if (request == requests_.end()) return;
    request->second.digests[from] = written.digest;
    answer_if_due(written.id, request->second);
}

void Core::on(NodeId from, const Read& read) { send(from, Found{read.id, store_.read(read.key)}); }

// Replies that arrive after the answer still take part in the repair.
void Core::on(NodeId from, const Found& found) {
    const auto open = requests_.find(found.id);
    if (open == requests_.end() || !clock_.observe(found.versions.latest(), wall_)) return;
    Request& request = open->second;
    if (MUTANT(quorum_late_reply_not_repaired) && request.answered) return;
    request.versions.merge(found.versions, config_.conflicts);
    request.digests[from] = found.versions.digest();
    answer_if_due(found.id, request);
    const uint64_t merged = request.versions.digest();
    for (const NodeId owner : store_.placement().owners(request.key)) {
        const auto held = request.digests.find(owner);
        if (held == request.digests.end() || std::exchange(held->second, merged) == merged)
            continue;
        if (owner == self())
            store_.merge(request.key, request.versions);
        else
            send(owner, Repair{request.key, request.versions});
    }
}

// --- convergence -------------------------------------------------------------------------------

void Core::on(NodeId, const Repair& repair) { accept(repair.key, repair.versions); }

void Core::replay_hints() {
    const auto& hints = durable().hints;
    std::vector<std::pair<Key, peer::Members>> batch;
    auto hint = hints.lower_bound(next_hint_);
    for (; hint != hints.end() && batch.size() < kHintBatch; ++hint)
        batch.emplace_back(*hint);
    next_hint_ = hint == hints.end() ? Key() : hint->first;
    for (const auto& [key, targets] : batch)
        send_to_others(targets, Write{{}, key, store_.read(key)});
}

void Core::compare_trees() {
    const peer::Members members = store_.placement().members();
    const NodeId partner =
        members[(self().value + ticks_ / config_.compare_ticks) % members.size()];
    if (partner == self()) return;
    send(partner,
         Branches{MerkleTree::kRoot, store_.tree_for(partner).children(MerkleTree::kRoot)});
}

void Core::on(NodeId from, const Branches& branches) {
    const MerkleTree& tree = store_.tree_for(from);
    const MerkleTree::Hashes own = tree.children(branches.parent);
    for (MerkleTree::Branch i = 0; i < MerkleTree::kFanOut; ++i) {
        if (own[i] == branches.hashes[i]) continue;
        const MerkleTree::Branch child = branches.parent * MerkleTree::kFanOut + i;
        if (MerkleTree::is_leaf(child))
            send(from, Leaf{child, tree.keys(child), false});
        else
            send(from, Branches{child, tree.children(child)});
    }
}

void Core::on(NodeId from, const Leaf& leaf) {
    const MerkleTree::Digests own = store_.tree_for(from).keys(leaf.leaf);
    for (const auto& [key, digest] : own) {
        const auto theirs = leaf.digests.find(key);
        if (theirs == leaf.digests.end() ||
            (theirs->second != digest && !MUTANT(quorum_only_missing_keys_repaired)))
            send(from, Repair{key, store_.read(key)});
    }
    if (!leaf.is_reply) send(from, Leaf{leaf.leaf, own, true});
}

// --- tombstones --------------------------------------------------------------------------------

// The first owner of a key collects the confirmations. If a Purge is lost, the comparison of trees
// brings the tombstone back, and it is purged again.
void Core::purge_tombstones() {
    const Placement& placement = store_.placement();
    const std::set<Key> keys = store_.tombstones();
    std::erase_if(deletions_, [&](const auto& each) { return !keys.contains(each.first); });
    for (const Key& key : keys) {
        if (placement.owners(key).front() != self()) continue;
        const Versions tombstone = store_.read(key);
        Deletion& deletion = deletions_[key];
        if (deletion.digest != tombstone.digest()) {
            deletion = {next_id(), tombstone.digest(),
                        MUTANT(quorum_hint_outlives_tombstone) ? placement.holders(key)
                                                               : placement.members()};
            std::erase(deletion.unconfirmed, self());
        }
        send_to_others(deletion.unconfirmed, Confirm{deletion.id, key, tombstone});
        if (!deletion.unconfirmed.empty() && !MUTANT(quorum_tombstone_dropped_by_time)) continue;
        deletion.grace_ticks += kUpkeepTicks;
        if (deletion.grace_ticks <= config_.grace_ticks) continue;
        send_to_others(placement.holders(key), Purge{key, deletion.digest});
        store_.drop(key);
        deletions_.erase(key);
    }
}

void Core::on(NodeId from, const Confirm& confirm) {
    const bool concerned = store_.has(confirm.key) || store_.owns(confirm.key);
    if (!concerned || accept(confirm.key, confirm.tombstone))
        send(from, Written{confirm.id, confirm.key, confirm.tombstone.digest()});
}

void Core::on(NodeId, const Purge& purge) {
    if (store_.read(purge.key).digest() == purge.digest) store_.drop(purge.key);
}

}  // namespace asterias::quorum
