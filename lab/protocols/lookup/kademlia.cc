#include "lab/protocols/lookup/kademlia.h"

#include <algorithm>
#include <bit>

namespace asterias::lookup {
namespace {
constexpr uint32_t kRetryTicks = 2, kGiveUpTicks = 4;
uint64_t distance(NodeId member, uint64_t key) { return peer::position_of(member) ^ key; }
}  // namespace

peer::Members& Kademlia::bucket_of(NodeId member) {
    const auto shared =
        static_cast<size_t>(std::countl_zero(distance(member, peer::position_of(self()))));
    if (buckets_.size() <= shared) buckets_.resize(shared + 1);
    return buckets_[shared];
}

void Kademlia::meet(NodeId member) {
    if (member == self()) return;
    peer::Members& bucket = bucket_of(member);
    if (bucket.size() < kBucketSize && !peer::contains(bucket, member)) bucket.push_back(member);
}

peer::Members Kademlia::nearest_to(uint64_t key) const {
    peer::Members all;
    for (const peer::Members& bucket : buckets_)
        all.insert(all.end(), bucket.begin(), bucket.end());
    const auto end = all.begin() + static_cast<ptrdiff_t>(std::min(kBucketSize, all.size()));
    std::partial_sort(all.begin(), end, all.end(),
                      [key](NodeId a, NodeId b) { return distance(a, key) < distance(b, key); });
    return {all.begin(), end};
}

void Kademlia::look_up(uint64_t key) {
    if (lookups_.contains(key)) return;
    Lookup& lookup = lookups_[key];
    for (const NodeId member : nearest_to(key))
        lookup.candidates[distance(member, key)] = {member, 0};
    next_round(key);
}

void Kademlia::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
    meet(from);
}

void Kademlia::tick() {
    std::vector<uint64_t> expired;
    for (auto& [key, lookup] : lookups_) {
        if (++lookup.ticks == kGiveUpTicks) expired.push_back(key);
        if (lookup.ticks != kRetryTicks) continue;
        send_to_others(lookup.awaited, Find{key});
        lookup.requests += static_cast<uint32_t>(lookup.awaited.size());
    }
    for (const uint64_t key : expired) {
        for (const NodeId silent : std::exchange(lookups_.at(key).awaited, {}))
            std::erase(bucket_of(silent), silent);
        next_round(key);
    }
}

void Kademlia::next_round(uint64_t key) {
    Lookup& lookup = lookups_.at(key);
    Nearest result{.key = key, .member = self(), .requests = lookup.requests};
    for (auto& [gap, candidate] : lookup.candidates) {
        if (candidate.progress == Progress::Answered && lookup.awaited.empty()) {
            if (gap < distance(self(), key))
                result = {key, candidate.member, candidate.round, lookup.requests};
            break;
        }
        if (candidate.progress != Progress::Known || lookup.awaited.size() == kParallel) continue;
        candidate.progress = Progress::Asked;
        lookup.awaited.push_back(candidate.member);
        ++lookup.requests;
    }
    ++lookup.round;
    lookup.ticks = 0;
    if (!lookup.awaited.empty()) return send_to_others(lookup.awaited, Find{key});
    results_.push_back(result);
    lookups_.erase(key);
}

void Kademlia::on(NodeId from, const Find& find) {
    send(from, Contacts{find.key, nearest_to(find.key)});
}

void Kademlia::on(NodeId from, const Contacts& contacts) {
    const auto open = lookups_.find(contacts.key);
    if (open == lookups_.end() || std::erase(open->second.awaited, from) == 0) return;
    Lookup& lookup = open->second;
    lookup.candidates.at(distance(from, contacts.key)).progress = Progress::Answered;
    for (const NodeId member : contacts.members)
        if (member != self())
            lookup.candidates.emplace(distance(member, contacts.key),
                                      Candidate{member, lookup.round});
    if (lookup.awaited.empty()) next_round(contacts.key);
}

}  // namespace asterias::lookup
