#include "edge/management/rates.h"

#include <utility>

namespace asterias::edge_management {
namespace {

// The second is above a minute, so that a client that asks once a minute never waits.
constexpr Duration kUsualSpan = seconds(5), kOldestReading = seconds(65);

}  // namespace

std::optional<PerSecond> Rates::observe(std::string_view queue, const Counts& counts, Instant now) {
    forget_some(now);
    const Reading reading{counts, now};
    auto& [base, latest] =
        histories_.try_emplace(std::string(queue), reading, reading).first->second;
    if (now - latest.at > kOldestReading || counts.published < latest.counts.published ||
        counts.delivered < latest.counts.delivered || counts.acked < latest.counts.acked)
        base = latest = reading;
    else if (now - latest.at >= kUsualSpan)
        base = std::exchange(latest, reading);
    if (counts.published == 0 && counts.delivered == 0) return PerSecond();
    if (now - base.at < kShortestSpan) return std::nullopt;
    const double span = std::chrono::duration<double>(now - base.at).count();
    const auto rate = [&counts, &before = base.counts, span](int64_t Counts::* figure) {
        return static_cast<double>(counts.*figure - before.*figure) / span;
    };
    return PerSecond{rate(&Counts::published), rate(&Counts::delivered), rate(&Counts::acked),
                     rate(&Counts::ready), rate(&Counts::unacked)};
}

// Each reading adds at most one queue and examines two, so deleted queues cannot pile up.
void Rates::forget_some(Instant now) {
    auto at = histories_.lower_bound(swept_to_);
    for (int left = 2; left > 0 && at != histories_.end(); --left)
        at = now - at->second.latest.at > kOldestReading ? histories_.erase(at) : std::next(at);
    swept_to_ = at == histories_.end() ? "" : at->first;
}

}  // namespace asterias::edge_management
