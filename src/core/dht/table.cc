#include "core/dht/table.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <ranges>

#include "core/dht/messages.h"

namespace asterias::dht {

peer::Members& Table::bucket_of(NodeId member) {
    const auto shared =
        static_cast<size_t>(std::countl_zero(distance(member, peer::position_of(self_))));
    if (buckets_.size() <= shared) buckets_.resize(shared + 1);
    return buckets_[shared];
}

void Table::add(NodeId member) {
    if (member == self_) return;
    peer::Members& bucket = bucket_of(member);
    if (bucket.size() < kCopies && !peer::contains(bucket, member)) bucket.push_back(member);
}

void Table::remove(NodeId member) { std::erase(bucket_of(member), member); }

peer::Members Table::nearest_to(uint64_t position) const {
    peer::Members all;
    for (const peer::Members& bucket : buckets_)
        all.insert(all.end(), bucket.begin(), bucket.end());
    const auto end = all.begin() + static_cast<ptrdiff_t>(std::min(kCopies, all.size()));
    std::ranges::partial_sort(all, end, {}, [&](NodeId each) { return distance(each, position); });
    return {all.begin(), end};
}

bool Table::is_near(NodeId member, uint64_t position) const {
    const uint64_t gap = distance(member, position);
    size_t nearer = 0;
    for (const peer::Members& bucket : buckets_ | std::views::reverse)
        for (const NodeId contact : bucket)
            if (distance(contact, position) < gap && ++nearer == kCopies) return false;
    return true;
}

namespace {
constexpr size_t kCandidatesMax = 1000;  // ends a look-up among members that invent contacts
}

Lookup::Lookup(NodeId self, uint64_t position, const peer::Members& contacts)
    : position_(position) {
    candidates_[distance(self, position)] = {.member = self, .progress = Progress::Asked};
    on_answer(self, contacts);
}

bool Lookup::on_answer(NodeId from, const peer::Members& contacts) {
    const auto found = candidates_.find(distance(from, position_));
    if (found == candidates_.end()) return false;
    Candidate& sender = found->second;
    if (sender.progress != Progress::Asked && sender.progress != Progress::Late) return false;
    sender.progress = Progress::Answered;
    for (const NodeId member : contacts)
        if (candidates_.size() < kCandidatesMax)
            candidates_.emplace(distance(member, position_), Candidate{member, sender.hops + 1});
    return true;
}

peer::Members Lookup::next_round(size_t width) {
    for (const auto& [gap, candidate] : candidates_)
        if (candidate.progress == Progress::Asked) return {};
    peer::Members asked;
    std::optional<bool> has_converged;
    size_t place = 0;
    for (auto& [gap, candidate] : candidates_) {
        if (candidate.progress == Progress::Late || candidate.progress == Progress::Silent)
            continue;
        if (!has_converged) has_converged = candidate.progress == Progress::Answered;
        if (*has_converged ? place++ == width : asked.size() == kParallel) break;
        if (candidate.progress != Progress::Known) continue;
        candidate.progress = Progress::Asked;
        asked.push_back(candidate.member);
    }
    return asked;
}

Lookup::Overdue Lookup::tick() {
    Overdue overdue;
    for (auto& [gap, candidate] : candidates_) {
        if (candidate.progress != Progress::Asked && candidate.progress != Progress::Late) continue;
        if (++candidate.ticks == kSilentTicks) {
            candidate.progress = Progress::Silent;
            overdue.silent.push_back(candidate.member);
        } else if (is_resent_at(candidate.ticks)) {
            candidate.progress = Progress::Late;
            overdue.late.push_back(candidate.member);
        }
    }
    return overdue;
}

bool Lookup::has_reached(Goal goal) const {
    size_t answered = 0;
    bool has_passed_late = false;
    for (const auto& [gap, candidate] : candidates_) {
        switch (candidate.progress) {
            case Progress::Known:
            case Progress::Asked:
                return false;
            case Progress::Late:
                if (goal.waits_for_late) return false;
                has_passed_late = true;
                break;
            case Progress::Silent:
                break;
            case Progress::Answered:
                if (++answered == goal.width) return true;
        }
    }
    return !has_passed_late || answered >= kParallel;
}

peer::Members Lookup::nearest(size_t count) const {
    peer::Members members;
    for (const auto& [gap, candidate] : candidates_)
        if (candidate.progress == Progress::Answered && members.size() < count)
            members.push_back(candidate.member);
    return members;
}

uint32_t Lookup::hops_to(NodeId member) const {
    return candidates_.at(distance(member, position_)).hops;
}

}  // namespace asterias::dht
