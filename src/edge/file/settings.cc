#include "edge/file/settings.h"

#include "edge/file/limits.def"

namespace asterias::edge {

size_t BucketSettings::bytes() const {
    constexpr size_t kBytesOfEntry = 512;
    size_t bytes = kBytesOfEntry;
    if (shared_)
        for (const file::Document& document : shared_->stored.documents)
            bytes += document.text.size();
    return bytes;
}

BucketSettings SettingsCache::presumed(const std::string& bucket) const {
    const auto found = buckets_.find(bucket);
    return found == buckets_.end() ? BucketSettings() : found->second;
}

void SettingsCache::remember(const std::string& bucket, const BucketSettings& settings) {
    if (const auto old = buckets_.extract(bucket)) bytes_ -= old.mapped().bytes();
    if (settings.stamp() == 0) return;
    bytes_ += settings.bytes();
    // The next name is as good a victim as a random one, and a hit needs no bookkeeping.
    while (bytes_ > kSettingsBytesMax && !buckets_.empty()) {
        auto victim = buckets_.upper_bound(bucket);
        if (victim == buckets_.end()) victim = buckets_.begin();
        bytes_ -= victim->second.bytes();
        buckets_.erase(victim);
    }
    buckets_.emplace(bucket, settings);
}

}  // namespace asterias::edge
