#include "service/replica/leader/hot_keys.h"

#include <algorithm>

#include "base/hash.h"
#include "core/store/slot.h"

namespace asterias::replica {
namespace {
constexpr size_t kCountedMax = 64, kListedKeysMax = 8, kKeysOfCommandMax = 16;
constexpr Duration kHalfLife = seconds(5);
constexpr uint64_t kSamplesKept = 1024, kSamplesOfRun = 2, kCommandsLeast = 20;
}  // namespace

int HotKeys::halvings_until(Instant now) const {
    return static_cast<int>(std::min<int64_t>((now - halved_at_) / kHalfLife, 63));
}

bool HotKeys::has_enough(Instant now) const {
    return total_ >> halvings_until(now) >= kCommandsLeast;
}

void HotKeys::note(const kv::Command& command, Instant now, size_t waiting) {
    if (const int halvings = halvings_until(now)) {
        halved_at_ = now;
        total_ >>= halvings;
        for (Counted& one : counted_) {
            one.count >>= halvings;
            one.error >>= halvings;
        }
    }
    // A command stands for those that were passed over, but not for more than are still counted.
    const uint64_t weight = std::min(std::exchange(passed_, 0), 1 + total_ / kCommandsLeast);
    stride_ = 1 + prng_.below(1 + std::max(2 * total_ / kSamplesKept,
                                           std::min(waiting, total_) / kSamplesOfRun));
    ++samples_;
    size_t keys = 0;
    command.for_each_key([&](const Bytes& key) {
        // The nodes' own probes ask for the empty key.
        if (key.empty() || ++keys > kKeysOfCommandMax) return;
        count(key.view(), false, weight);
        if (const std::string_view tag = kv::hash_tag_of(key.view()); tag.size() < key.size())
            count(tag, true, weight);
    });
    if (keys > 0) total_ += weight;
}

void HotKeys::count(std::string_view name, bool is_tag, uint64_t weight) {
    const uint64_t hash = stable_hash(name) + is_tag;
    auto at = std::ranges::find(counted_, hash, &Counted::hash);
    if (at == counted_.end()) {
        at = counted_.size() < kCountedMax
                 ? counted_.emplace(counted_.end())
                 : std::ranges::min_element(counted_, {}, &Counted::count);
        at->name = name.substr(0, HotKey::kNameBytesMax);
        *at = {hash, std::move(at->name), is_tag, at->count, at->count};
    }
    if (std::exchange(at->sample, samples_) != samples_) at->count += weight;
}

std::vector<HotKey> HotKeys::list(Instant now) const {
    std::vector<HotKey> hot;
    if (!has_enough(now)) return hot;
    for (const Counted& one : counted_)
        if (const uint64_t percent = 100 * (one.count - one.error) / total_; percent > 0)
            hot.push_back({one.name, one.is_tag, std::min<uint64_t>(percent, 100)});
    std::ranges::sort(hot, [](const HotKey& a, const HotKey& b) {
        return std::tie(b.percent, a.is_tag, a.name) < std::tie(a.percent, b.is_tag, b.name);
    });
    hot.resize(std::min(hot.size(), kListedKeysMax));
    return hot;
}

uint64_t HotKeys::highest_percent(Instant now) const {
    if (!has_enough(now)) return 0;
    uint64_t highest = 0;
    for (const Counted& one : counted_)
        highest = std::max(highest, one.count - one.error);
    return std::min<uint64_t>(100 * highest / total_, 100);
}

}  // namespace asterias::replica
