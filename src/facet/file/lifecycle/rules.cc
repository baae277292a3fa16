#include "facet/file/lifecycle/rules.h"

#include <algorithm>

namespace asterias::file {
namespace {

Expiry earliest_expiry(const Lifecycle& lifecycle, const Subject& subject, auto time_of) {
    Expiry earliest;
    for (const LifecycleRule& rule : lifecycle.rules)
        if (const int64_t at_ms = time_of(rule); at_ms < earliest.at_ms && rule.applies_to(subject))
            earliest = {at_ms, &rule};
    return earliest;
}

}  // namespace

bool LifecycleRule::applies_to(const Subject& subject) const {
    if (!is_enabled || !subject.key.starts_with(prefix)) return false;
    if (subject.bytes && larger_than && *subject.bytes <= *larger_than) return false;
    if (subject.bytes && smaller_than && *subject.bytes >= *smaller_than) return false;
    return std::ranges::all_of(
        tags, [&subject](const Header& tag) { return std::ranges::count(subject.tags, tag) > 0; });
}

int64_t Lifecycle::end_of_days(int64_t since_ms, uint32_t days) const {
    return days == 0 ? kNeverMs : midnight_after(since_ms + days * day_ms);
}

Expiry Lifecycle::of_object(const Subject& object, int64_t since_ms) const {
    return earliest_expiry(*this, object, [&](const LifecycleRule& rule) {
        return rule.date_ms.value_or(end_of_days(since_ms, rule.days));
    });
}

Expiry Lifecycle::of_noncurrent(const Subject& version, int64_t since_ms, size_t newer) const {
    return earliest_expiry(*this, version, [&](const LifecycleRule& rule) {
        if (!rule.expires_noncurrent() || newer < rule.newer_versions) return kNeverMs;
        return rule.noncurrent_days == 0 ? 0 : end_of_days(since_ms, rule.noncurrent_days);
    });
}

Expiry Lifecycle::of_lone_marker(const Subject& marker, int64_t since_ms) const {
    return earliest_expiry(*this, marker, [&](const LifecycleRule& rule) {
        return rule.removes_lone_markers.value_or(false) ? 0 : end_of_days(since_ms, rule.days);
    });
}

Expiry Lifecycle::of_all_versions(const Subject& latest, int64_t since_ms) const {
    return earliest_expiry(*this, latest, [&](const LifecycleRule& rule) {
        if (!latest.bytes) return end_of_days(since_ms, rule.marker_days);
        return rule.purges ? end_of_days(since_ms, rule.days) : kNeverMs;
    });
}

Expiry Lifecycle::of_upload(std::string_view key, int64_t since_ms) const {
    return earliest_expiry(*this, {key}, [&](const LifecycleRule& rule) {
        return end_of_days(since_ms, rule.upload_days);
    });
}

Lifecycle lifecycle_in(std::string_view text) {
    auto decoded = members::decode<Lifecycle>(Bytes::copy(text));
    const bool is_valid = decoded && decoded->day_ms > 0 && decoded->day_ms <= kDayMs;
    return is_valid ? std::move(*decoded) : Lifecycle();
}

}  // namespace asterias::file
