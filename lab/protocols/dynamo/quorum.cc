#include "lab/protocols/dynamo/quorum.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::quorum {
namespace {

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
