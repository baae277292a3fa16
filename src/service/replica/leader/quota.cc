#include "service/replica/leader/quota.h"

#include <algorithm>

namespace asterias::replica {
namespace {
// In percent of the limit.
constexpr int64_t kEvictedTo = 98, kWritesWaitAbove = 105, kGrowthWhileCounting = 5, kFullFrom = 95;
constexpr Duration kCountPatience = seconds(1), kRetry = milliseconds(50);
// If nothing could be evicted for so long, writes are refused.
constexpr Duration kEvictionPatience = seconds(2);
}  // namespace

// While keys move in or are restored, elements arrive without their key.
bool Quota::wants_meter(const catalogue::Settings& settings,
                        const catalogue::Boundary& boundary) const {
    return settings.bytes_max && group_.keyspace && !boundary.closed && !boundary.is_at_rest();
}

bool Quota::is_behind(const catalogue::Boundary& boundary) const {
    const catalogue::Settings now = group_.parts.host.settings(group_.id());
    return now != settings_ || wants_meter(now, boundary) != meter_.is_started();
}

void Quota::follow(const catalogue::Boundary& boundary, HybridTime last_label) {
    has_waiter_ = has_waiter_ && meter_.is_measuring();
    if (!is_behind(boundary)) return;
    settings_ = group_.parts.host.settings(group_.id());
    refused_at_.reset();
    adapting_ = true;
    evicting_ = false;
    credit_ = -meter_.freed() / 2;
    shrunk_at_ = group_.now();
    if (!wants_meter(settings_, boundary)) return meter_.stop();
    if (meter_.is_started()) return;
    meter_.start(last_label);
    counts_since_ = group_.now();
    grown_ = 0;
}

void Quota::lose() {
    meter_.stop();
    settings_ = {};
    has_waiter_ = evicting_ = false;
    refused_at_.reset();
}

bool Quota::take_news() {
    if (!meter_.is_unrecorded()) return false;
    meter_.leave_unrecorded();
    return true;
}

void Quota::note(Weight weight) {
    if (!meter_.is_started()) return;
    grown_ += weight.growth;
    const bool shrinks = weight.growth < 0 || !weight.unknown.empty();
    if (shrinks || meter_.bytes() <= percent(kWritesWaitAbove)) shrunk_at_ = group_.now();
    if (adapting_) credit_ -= std::max<int64_t>(weight.growth, 0);
    if (meter_.is_exact() && meter_.bytes() <= limit()) adapting_ = false;
    meter_.note(std::move(weight));
}

Quota::Verdict Quota::judge(const kv::Command& command, const kv::Evaluation& evaluation,
                            const Weight& weight) {
    if (!meter_.is_started() || weight.growth <= 0 ||
        !((command.grows() && !command.for_group()) || evaluation.grows))
        return Verdict::Taken;
    const Verdict verdict = verdict_of(weight);
    if (verdict != Verdict::Waits) return verdict;
    has_waiter_ = true;
    waited_in_ = state();
    retry_at_ = group_.now() + kRetry;
    return verdict;
}

Quota::Verdict Quota::verdict_of(const Weight& weight) {
    if (weight.stored > limit()) return Verdict::Refused;  // it would evict all keys, and itself
    const bool may_grow =
        settings_.evict && grown_ + weight.growth <= percent(kGrowthWhileCounting);
    if (meter_.is_counting() && !may_grow && group_.now() < counts_since_ + kCountPatience)
        return Verdict::Waits;
    return settings_.evict ? judge_cache() : judge_growth(weight);
}

Quota::Verdict Quota::judge_growth(const Weight& weight) {
    if (meter_.bytes() + weight.growth <= limit()) return Verdict::Taken;
    if (meter_.is_measuring()) return Verdict::Waits;
    // It may replace more than it stores.
    if (!weight.unknown.empty() && meter_.bytes() <= percent(kWritesWaitAbove))
        return Verdict::Taken;
    refused_at_ = meter_.bytes();
    return Verdict::Refused;
}

Quota::Verdict Quota::judge_cache() {
    if (meter_.bytes() <= percent(kWritesWaitAbove) ||
        (adapting_ && credit_ + meter_.freed() / 2 > 0))
        return Verdict::Taken;
    if (meter_.is_measuring()) shrunk_at_ = group_.now();
    return group_.now() < shrunk_at_ + kEvictionPatience ? Verdict::Waits : Verdict::Refused;
}

bool Quota::evicts() {
    if (!settings_.evict || !meter_.is_started() || meter_.is_measuring()) return false;
    evicting_ = meter_.bytes() > (evicting_ ? percent(kEvictedTo) : limit());
    return evicting_;
}

double Quota::surplus() const {
    const auto size = static_cast<double>(std::max<int64_t>(meter_.bytes(), 1));
    return std::max(1 - static_cast<double>(percent(kEvictedTo)) / size, 0.0);
}

bool Quota::is_full() const {
    if (!meter_.is_started() || settings_.evict || meter_.is_measuring()) return false;
    const bool has_refused =
        refused_at_ && meter_.bytes() >= std::max(*refused_at_, percent(kFullFrom));
    return has_refused || meter_.bytes() > limit();
}

std::optional<uint64_t> Quota::bytes() const {
    if (!meter_.is_started() || meter_.is_counting()) return std::nullopt;
    return static_cast<uint64_t>(meter_.bytes());
}

}  // namespace asterias::replica
