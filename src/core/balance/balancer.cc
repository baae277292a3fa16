#include "core/balance/balancer.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "base/hash.h"

namespace asterias::balance {
namespace {

constexpr size_t kCompared = 8;  // members, for the fewest calls

int64_t weight_of(const Member& member) { return std::max<int64_t>(member.weight, 1); }

bool is_tried(const MemberPtr& member, std::span<const MemberPtr> tried) {
    return std::ranges::find(tried, member) != tried.end();
}

bool is_fresh(const MemberPtr& member, std::span<const MemberPtr> tried, Instant now) {
    return member->weight > 0 && member->ejected_until <= now && !is_tried(member, tried);
}

// An exponential variable with the weight as its rate. The least one of several belongs to each
// member with a probability in proportion to its weight.
double distance(const Member& member, uint64_t number) {
    uint64_t mixed = member.seed ^ number;
    mixed = (mixed ^ mixed >> 30) * 0xBF58'476D'1CE4'E5B9;
    mixed = (mixed ^ mixed >> 27) * 0x94D0'49BB'1331'11EB;
    const double unit = (static_cast<double>((mixed ^ mixed >> 31) >> 12) + 0.5) * 0x1.0p-52;
    return -std::log(unit) / static_cast<double>(weight_of(member));
}

}  // namespace

bool Balancer::replace(const std::vector<MemberAddress>& places) {
    std::map<std::string_view, MemberPtr> earlier;
    for (const MemberPtr& member : members_)
        earlier[member->id] = member;
    members_.clear();
    bool has_new = false;
    for (const MemberAddress& place : places) {
        const auto found = earlier.find(place.id);
        const bool stays = found != earlier.end() && found->second->host == place.host &&
                           found->second->port == place.port;
        has_new = has_new || !stays;
        members_.push_back(stays ? found->second
                                 : std::make_shared<Member>(Member{place.id, place.host, place.port,
                                                                   stable_hash(place.id)}));
        members_.back()->weight = place.weight;
        members_.back()->is_near = place.is_near;
    }
    has_near_ = std::ranges::any_of(places, &MemberAddress::is_near);
    return has_new;
}

template <typename Fits>
const MemberPtr* Balancer::choose_among(Method method, uint64_t number, Fits fits) {
    const MemberPtr* best = nullptr;
    int64_t weights = 0;
    double nearest = 0;
    size_t compared = 0;
    for (size_t left = members_.size(), at = method == Method::Fewest ? number % left : 0;
         left > 0 && compared < kCompared; --left, at = at + 1 == members_.size() ? 0 : at + 1) {
        if (!fits(members_[at])) continue;
        Member& one = *members_[at];
        bool is_better = !best;
        if (method == Method::RoundRobin) {
            weights += weight_of(one);
            one.credit += weight_of(one);
            is_better = is_better || one.credit > (*best)->credit;
        } else {
            // Members with the same load are drawn by their weights.
            const int64_t more =
                method == Method::Hash || !best
                    ? 0
                    : one.active * weight_of(**best) - (*best)->active * weight_of(one);
            const double own = more > 0 || members_.size() == 1 ? 0 : distance(one, number);
            is_better = is_better || more < 0 || (more == 0 && own < nearest);
            if (is_better) nearest = own;
            compared += method == Method::Fewest;
        }
        if (is_better) best = &members_[at];
    }
    if (best) (*best)->credit -= weights;
    return best;
}

MemberPtr Balancer::choose(Method method, uint64_t number, std::span<const MemberPtr> tried,
                           Instant now) {
    if (members_.empty()) return nullptr;
    const MemberPtr* best = nullptr;
    if (has_near_ && method != Method::Hash)
        best = choose_among(method, number, [&](const auto& one) {
            return one->is_near && is_fresh(one, tried, now);
        });
    if (!best)
        best = choose_among(method, number,
                            [&](const auto& one) { return is_fresh(one, tried, now); });
    if (!best)
        best = choose_among(method, number, [&](const auto& one) { return !is_tried(one, tried); });
    if (!best) best = choose_among(method, number, [](const auto&) { return true; });
    return *best;
}

bool Balancer::has_fresh(std::span<const MemberPtr> tried, Instant now) const {
    return std::ranges::any_of(members_,
                               [&](const auto& one) { return is_fresh(one, tried, now); });
}

bool Balancer::record(Member& member, AttemptOutcome outcome, const Ejection& ejection,
                      Instant now) {
    if (outcome == AttemptOutcome::Fine) {
        member.failures = 0;
        member.ejected_until = {};
        return false;
    }
    const auto is_ejected = [now](const MemberPtr& one) { return one->ejected_until > now; };
    const uint32_t step = outcome == AttemptOutcome::Unreachable ? ejection.after : 1;
    member.failures = std::min(member.failures + step, ejection.after);
    if (ejection.after == 0 || member.failures < ejection.after || member.ejected_until > now)
        return false;
    if (outcome == AttemptOutcome::Failed &&
        2 * (std::ranges::count_if(members_, is_ejected) + 1) > std::ssize(members_))
        return false;
    member.ejected_until = now + ejection.time;
    return true;
}

}  // namespace asterias::balance
