#include "core/catalogue/shares.h"

#include <algorithm>

namespace asterias::catalogue {
namespace {

// Of its even share: how far a partition of a cache may grow in any case, until it asks again.
constexpr int64_t kCacheStepPart = 100;

int64_t held(const ShareReport& r) { return std::max(r.bytes + r.prepared, r.allowed); }
int64_t reserved(const ShareReport& r) { return std::max(held(r), r.claimed); }
int64_t lacking(const ShareReport& r) { return std::max<int64_t>(r.needed - r.bytes, 0); }

int64_t sum(const std::vector<Sharer>& sharers, int64_t (*of)(const ShareReport&)) {
    int64_t all = 0;
    for (const Sharer& sharer : sharers)
        all += of(sharer.report);
    return all;
}

int64_t size_of(const std::vector<Sharer>& sharers) {
    return sum(sharers, [](const ShareReport& r) { return r.bytes; });
}

// Half of what is free goes to all alike, and a quarter by size. The rest stays for large writes.
std::vector<int64_t> spares_of(int64_t limit, const std::vector<Sharer>& sharers) {
    const int64_t size = size_of(sharers);
    const int64_t free = std::max<int64_t>(limit - size - sum(sharers, lacking), 0);
    std::vector<int64_t> spares;
    spares.reserve(sharers.size());
    for (const Sharer& sharer : sharers) {
        const double part =
            static_cast<double>(sharer.report.bytes) / static_cast<double>(size + 1);
        spares.push_back(free / 2 / std::ssize(sharers) +
                         static_cast<int64_t>(static_cast<double>(free) * part / 4));
    }
    return spares;
}

// The size for each slot at which all fit, if those that are above it shrink to it.
double level_of(int64_t limit, std::vector<Sharer> sharers) {
    const auto density = [](const Sharer& s) {
        return static_cast<double>(s.report.bytes) / s.slots.size();
    };
    std::ranges::sort(sharers, {},
                      [&](const Sharer& s) { return std::pair(density(s), s.slots.first); });
    auto left = static_cast<double>(limit);
    uint32_t slots = kv::kSlots;
    for (const Sharer& sharer : sharers) {
        if (density(sharer) > left / slots || sharer.slots.size() >= slots) break;
        left -= static_cast<double>(sharer.report.bytes);
        slots -= sharer.slots.size();
    }
    return left / slots;
}

std::vector<ShareOrder> share_cache(int64_t limit, const std::vector<Sharer>& sharers) {
    const bool is_full = size_of(sharers) > limit;
    const bool is_tight = sum(sharers, reserved) > limit;
    const double level = is_full ? level_of(limit, sharers) : 0;
    const std::vector<int64_t> spares = spares_of(limit, sharers);
    std::vector<ShareOrder> orders;
    for (size_t i = 0; i < sharers.size(); ++i) {
        const auto& [slots, report, is_known, is_served] = sharers[i];
        const int64_t step = 1 + even_share(limit, slots) / kCacheStepPart;
        const auto most = static_cast<int64_t>(level * slots.size());
        const bool evicts = is_full && report.bytes > most;
        const int64_t allowed = evicts ? most : report.bytes + std::max(spares[i], step);
        if (is_served || evicts || (is_tight && report.allowed > allowed + step))
            orders.push_back({report.group, is_served ? report.claim : 0, allowed, evicts});
    }
    return orders;
}

}  // namespace

int64_t even_share(int64_t limit, kv::Slots slots) {
    return limit / kv::kSlots * slots.size() + limit % kv::kSlots * slots.size() / kv::kSlots;
}

bool exceeds(int64_t limit, const std::vector<Sharer>& sharers) {
    return size_of(sharers) + sum(sharers, lacking) > limit;
}

std::vector<ShareOrder> share_out(int64_t limit, bool evicts, const std::vector<Sharer>& sharers) {
    if (evicts) return share_cache(limit, sharers);
    const int64_t size = size_of(sharers);
    const int64_t prepared = sum(sharers, [](const ShareReport& r) { return r.prepared; });
    const auto unknown = std::ranges::count(sharers, false, &Sharer::is_known);
    const std::vector<int64_t> spares = spares_of(limit, sharers);
    const bool is_tight = sum(sharers, reserved) > limit;
    // The claims that are served count only as far as they are granted.
    int64_t taken = 0;
    for (const Sharer& s : sharers)
        taken += s.is_served ? held(s.report) : reserved(s.report);
    std::vector<ShareOrder> orders;
    for (size_t i = 0; i < sharers.size(); ++i) {
        const auto& [slots, report, is_known, is_served] = sharers[i];
        const int64_t fair = std::max(report.bytes, report.needed) + spares[i];
        if (!is_served) {
            if (is_tight && report.allowed > fair) orders.push_back({report.group, 0, fair});
            continue;
        }
        int64_t allowed = std::min({fair, report.claimed, limit - (taken - held(report))});
        if (allowed < report.needed) allowed = std::min(report.allowed, report.bytes + spares[i]);
        taken += std::max(allowed, held(report)) - held(report);
        orders.push_back({report.group, report.claim, allowed, false, spares[i]});
        orders.back().prepared_elsewhere = prepared - report.prepared;
        if (unknown == (is_known ? 0 : 1)) orders.back().elsewhere = size - report.bytes;
    }
    return orders;
}

}  // namespace asterias::catalogue
