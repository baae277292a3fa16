#include "sim/world/topics/ownership.h"

#include <algorithm>

namespace asterias::sim {

size_t Ownership::grant(const std::string& member, int32_t partition, Tick asked_at,
                        bool is_judged) {
    const Tick now = tick();
    std::vector<size_t>& standing = standing_[partition];
    std::erase_if(standing, [&](size_t number) {
        Claim& other = claims_[number];
        if (other.is_judged && other.member != member && other.began_at < asked_at)
            other.superseded_at = now;
        return other.superseded_at.has_value();
    });
    claims_.push_back({member, partition, now, 0, is_judged});
    return standing.emplace_back(claims_.size() - 1);
}

Ownership::Breach Ownership::if_superseded(size_t claim, Tick asked_at,
                                           const std::string& deed) const {
    const Claim& own = claims_[claim];
    if (!own.superseded_at || *own.superseded_at > asked_at) return std::nullopt;
    return "member " + own.member + " " + deed + " partition " + std::to_string(own.partition) +
           " after another member has received it";
}

Ownership::Breach Ownership::heartbeat(size_t claim, Tick asked_at) {
    claims_[claim].confirmed_at = asked_at;
    return if_superseded(claim, asked_at, "still owns");
}

Ownership::Breach Ownership::commit(size_t claim, Tick asked_at) const {
    return if_superseded(claim, asked_at, "has committed an offset of");
}

bool Ownership::is_owned_since(int32_t partition, Tick since) const {
    const auto standing = standing_.find(partition);
    return standing != standing_.end() && std::ranges::any_of(standing->second, [&](size_t claim) {
               return claims_[claim].is_held && claims_[claim].confirmed_at > since;
           });
}

}  // namespace asterias::sim
