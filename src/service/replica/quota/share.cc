#include "service/replica/quota/share.h"

namespace asterias::replica {
namespace {
// The node may not have known yet that this partition serves.
constexpr Duration kClaimRepeat = milliseconds(100);
// Claims on several nodes may stand in each other's way, until chance parts them.
constexpr uint64_t kClaimBackOffMillis = 150;
constexpr Duration kClaimPauseWhileEvicting = milliseconds(250);
}  // namespace

void Share::claim(int64_t needed) {
    const Instant now = group_.now();
    if (now < next_claim_) return;
    if (!claim_.number)
        claim_ = {group_.parts.shard.entropy().next() | 1, needed, needed + spare_, now};
    next_claim_ = now + kClaimRepeat;
    group_.parts.host.on_claim(group_.id());
}

void Share::describe(catalogue::ShareReport& report) const {
    report.allowed = allowed_;
    report.claim = claim_.number;
    report.needed = claim_.needed;
    report.claimed = claim_.claimed;
}

bool Share::take(const catalogue::ShareOrder& order) {
    if (order.claim && order.claim != claim_.number) return false;
    ++version_;
    const bool is_cut = !order.claim && !order.evicts;
    allowed_ = is_cut ? std::min(allowed_, order.allowed) : order.allowed;
    next_claim_ = order.evicts ? group_.now() + kClaimPauseWhileEvicting : Instant();
    if (!order.claim) return true;
    const Claim answered = std::exchange(claim_, {});
    spare_ = order.spare;
    elsewhere_ = order.elsewhere;
    prepared_elsewhere_ = order.prepared_elsewhere;
    told_since_ = answered.since;
    const int64_t limit = static_cast<int64_t>(group_.parts.host.settings(group_.id()).bytes_max);
    const bool is_refused = elsewhere_ && *elsewhere_ + answered.needed > limit;
    const bool has_failed = !order.evicts && !is_refused && allowed_ < answered.needed;
    if (std::exchange(has_failed_, has_failed) && has_failed)
        next_claim_ =
            group_.now() + milliseconds(group_.parts.shard.entropy().next() % kClaimBackOffMillis);
    return true;
}

}  // namespace asterias::replica
