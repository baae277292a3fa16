#include "core/store/view.h"

#include "base/check.h"
#include "core/store/evaluation.h"

namespace asterias::kv {

Bytes next_key(const Bytes& key) {
    BytesBuilder next(key.size() + 1);
    next.append(key.view());
    next.push_back(0);
    return next.take();
}

std::optional<Bytes> View::get_bytes(const Bytes& key, ByteRange part) {
    return get(key).transform([part](const Bytes& value) { return part.of(value); });
}

std::optional<Bytes> Layer::get_bytes(const Bytes& key, ByteRange part) {
    const bool is_unchanged = changes_.empty() && removed_.empty();
    return is_unchanged ? under_.get_bytes(key, part) : View::get_bytes(key, part);
}

std::optional<Bytes> Layer::get(const Bytes& key) {
    if (size() == 0) return under_.get(key);
    const auto it = changes_.find(key);
    if (it != changes_.end()) return it->second.empty() ? std::nullopt : std::optional(it->second);
    const auto behind = removed_.upper_bound(key);
    if (behind != removed_.begin() && key < std::prev(behind)->second) return std::nullopt;
    return under_.get(key);
}

// What lies under this layer, between the ranges that it has removed.
std::vector<Pair> Layer::range_under(Bytes from, Bytes to, size_t limit, Direction direction) {
    if (removed_.empty()) return under_.range(from, to, limit, direction);
    std::vector<std::pair<Bytes, Bytes>> parts;
    for (const auto& [first, end] : removed_) {
        if (first >= to) break;
        if (from < first) parts.emplace_back(from, first);
        from = std::max(from, end);
    }
    if (from < to) parts.emplace_back(std::move(from), std::move(to));
    if (direction == Direction::Down) std::ranges::reverse(parts);
    std::vector<Pair> found;
    for (const auto& [first, end] : parts)
        if (found.size() < limit)
            std::ranges::move(under_.range(first, end, limit - found.size(), direction),
                              std::back_inserter(found));
    return found;
}

std::vector<Pair> Layer::range(const Bytes& from, const Bytes& to, size_t limit,
                               Direction direction) {
    if (changes_.empty() && removed_.empty()) return under_.range(from, to, limit, direction);
    const auto value_of = [](const Bytes& value) -> const Bytes& { return value; };
    return merged_range(changes_, value_of, from, to, limit, direction,
                        [&](const Bytes& first, const Bytes& last, size_t most) {
                            return range_under(first, last, most, direction);
                        });
}

void Layer::put(Bytes key, Bytes value) {
    CHECK(!value.empty(), "an empty value means that the key is deleted");
    changes_.insert_or_assign(std::move(key), std::move(value));
}

void Layer::remove(Bytes key) { changes_.insert_or_assign(std::move(key), Bytes()); }

void Layer::remove_range(Bytes from, Bytes to) {
    if (from >= to) return;
    changes_.erase(changes_.lower_bound(from), changes_.lower_bound(to));
    std::erase_if(removed_, [&](const auto& other) {
        if (other.second < from || to < other.first) return false;
        from = std::min(from, other.first);
        to = std::max(to, other.second);
        return true;
    });
    removed_.emplace(std::move(from), std::move(to));
}

size_t Layer::bytes() const {
    size_t bytes = 0;
    for (const auto& [key, value] : changes_)
        bytes += key.size() + value.size();
    return bytes;
}

void Layer::forget_range(const Bytes& from, const Bytes& to) {
    changes_.erase(changes_.lower_bound(from), changes_.lower_bound(to));
}

void Layer::move_to(Layer& other) {
    for (auto& [from, to] : removed_)
        other.remove_range(from, std::move(to));
    removed_.clear();
    while (!changes_.empty()) {
        auto [place, is_new, node] = other.changes_.insert(changes_.extract(changes_.begin()));
        if (!is_new) place->second = std::move(node.mapped());
    }
}

void Layer::move_to(std::vector<Write>& writes) {
    writes.reserve(writes.size() + size());
    for (auto& [from, to] : removed_)
        writes.push_back({from, {}, std::move(to)});
    removed_.clear();
    for (auto& [key, value] : changes_)
        writes.emplace_back(key, std::move(value));
    changes_.clear();
}

std::optional<Bytes> MapView::get(const Bytes& key) {
    const auto it = state_.find(key);
    if (it == state_.end()) return std::nullopt;
    return it->second;
}

std::vector<Pair> MapView::range(const Bytes& from, const Bytes& to, size_t limit,
                                 Direction direction) {
    std::vector<Pair> found;
    if (to <= from) return found;
    auto first = state_.lower_bound(from), last = state_.lower_bound(to);
    while (first != last && found.size() < limit) {
        const auto& [key, value] = direction == Direction::Up ? *first++ : *--last;
        found.push_back({key, value});
    }
    return found;
}

}  // namespace asterias::kv
