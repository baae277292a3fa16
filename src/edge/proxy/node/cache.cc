#include "edge/proxy/node/cache.h"

#include <algorithm>

namespace asterias::edge_proxy {
namespace {

constexpr size_t kSlotBytes = 256;

// A number that cannot be read counts as 0, so the response is not kept.
std::optional<Duration> directive_of(const http::Message& response, std::string_view name) {
    for (const http::Field& field : response.fields) {
        if (!http::is_named(field.name, "cache-control")) continue;
        for (std::string_view item : http::items_of(field.value))
            if (http::is_named(http::trimmed(http::cut(item, "=")), name))
                return seconds(std::min<uint64_t>(http::number_of(item).value_or(0), INT32_MAX));
    }
    return std::nullopt;
}

}  // namespace

Duration freshness_of(const http::Message& response, Duration longest) {
    constexpr int kReusable[] = {200, 203, 204, 301, 308, 404, 410};
    if (std::ranges::find(kReusable, response.status) == std::end(kReusable) ||
        response.header("set-cookie") || response.lists("vary", "*") ||
        response.lists("pragma", "no-cache") || response.length > kCachedBytesMax ||
        response.header("content-type").value_or("").starts_with("text/event-stream"))
        return {};
    for (const char* directive : {"private", "no-store", "no-cache"})
        if (response.lists("cache-control", directive)) return {};
    auto allowed = directive_of(response, "s-maxage");
    if (!allowed) allowed = directive_of(response, "max-age");
    // Expires would have to be compared with another clock.
    if (!allowed) return response.header("expires") ? Duration() : longest;
    const uint64_t age = http::number_of(response.header("age").value_or("0")).value_or(INT32_MAX);
    return std::clamp(*allowed - seconds(std::min<uint64_t>(age, INT32_MAX)), Duration(), longest);
}

Cache::Found Cache::find(const std::string& key, port::Shard& shard) {
    using Next = Found::Next;
    const std::lock_guard lock(mutex_);
    auto at = slots_.find(key);
    if (at != slots_.end() && !at->second.fill && at->second.until <= shard.clock().now()) {
        erase(at);
        at = slots_.end();
    }
    if (at == slots_.end()) {
        if (!make_room(kSlotBytes + key.size())) return {Next::Pass};
        return {.next = Next::Fill, .fill = slots_[key].fill = ++last_fill_};
    }
    Slot& slot = at->second;
    if (slot.fill) {
        // The clients that have gone hold their waiters no more.
        if (std::has_single_bit(slot.waiters.size()))
            std::erase_if(slot.waiters, [](const auto& one) { return one.use_count() == 1; });
        return {.next = Next::Wait,
                .waiter = slot.waiters.emplace_back(std::make_shared<Waiter>(shard.id()))};
    }
    uses_.splice(uses_.end(), uses_, slot.use);
    return {slot.stored ? Next::Use : Next::Pass, slot.stored};
}

bool Cache::make_room(size_t bytes) {
    while (*bytes_ + bytes > bytes_max_ && bytes <= bytes_max_ && !uses_.empty())
        erase(slots_.find(*uses_.front()));
    const bool fits = *bytes_ + bytes <= bytes_max_;
    if (fits) *bytes_ += bytes;
    gauge_.set(static_cast<int64_t>(bytes_->load()));
    return fits;
}

bool Cache::charge(Stored& stored, size_t bytes) {
    const std::lock_guard lock(mutex_);
    if (!make_room(bytes)) return false;
    stored.account = bytes_;
    stored.charged += bytes;
    return true;
}

void Cache::finish(const std::string& key, uint64_t fill, std::shared_ptr<const Stored> stored,
                   Duration time, port::Shard& shard) {
    const std::lock_guard lock(mutex_);
    const auto at = slots_.find(key);
    if (at == slots_.end() || at->second.fill != fill) return;
    wake(at->second, shard);
    at->second = {.stored = std::move(stored),
                  .until = shard.clock().now() + time,
                  .use = uses_.insert(uses_.end(), &at->first)};
}

void Cache::remove_all(const std::string& prefix, port::Shard& shard) {
    const std::lock_guard lock(mutex_);
    for (auto at = slots_.lower_bound(prefix);
         at != slots_.end() && at->first.starts_with(prefix);) {
        wake(at->second, shard);
        at = erase(at);
    }
}

Cache::Slots::iterator Cache::erase(Slots::iterator at) {
    if (!at->second.fill) uses_.erase(at->second.use);
    *bytes_ -= kSlotBytes + at->first.size();
    return slots_.erase(at);
}

void Cache::wake(Slot& slot, port::Shard& shard) {
    for (const auto& waiter : slot.waiters)
        shard.submit(waiter->shard, [waiter] {
            if (waiter->wake) std::exchange(waiter->wake, nullptr)();
        });
}

}  // namespace asterias::edge_proxy
