#include "app/faults/line.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "app/faults/limits.def"

namespace asterias::faults {
namespace {
constexpr uint64_t kPieceBytesMax = uint64_t{256} * 1024;
constexpr uint64_t kPiecesPerSecond = 100;
}  // namespace

Instant Wire::book(Instant now, Duration time) {
    Instant free_at = free_at_.load();
    while (!free_at_.compare_exchange_weak(free_at, std::max(free_at, now) + time)) {
    }
    return std::max(free_at, now) + time;
}

void Line::clear() {
    waiting_.clear();
    pieces_.clear();
    bytes_under_way_ = 0;
}

std::optional<Bytes> Line::take(Instant now, const LinkPlan& link) {
    const std::optional<Instant> arrival = next_arrival(link);
    if (!arrival || now < *arrival) return std::nullopt;
    Bytes bytes = std::move(pieces_.front().bytes);
    pieces_.pop_front();
    bytes_under_way_ -= bytes.size();
    return bytes;
}

void Line::send(Instant now, const LinkPlan& link) {
    const uint64_t rate = link.bytes_per_second;
    while (can_send() && sends_until_ <= now) {
        const uint64_t most =
            rate ? std::max<uint64_t>(rate / kPiecesPerSecond, 1) : kPieceBytesMax;
        const size_t size = std::min({waiting_.size(), most, kDelayedBytesMax - bytes_under_way_});
        BytesBuilder piece(size);
        while (piece.size() < size) {
            std::array<std::string_view, 1> front;
            waiting_.front(front);
            const std::string_view part = front[0].substr(0, size - piece.size());
            std::ranges::copy(part, piece.extend(part.size()));
            waiting_.consume(part.size());
        }
        sends_until_ = rate ? wire_.book(now, Duration(size * std::nano::den / rate)) : now;
        pieces_.push_back({sends_until_, piece.take()});
        bytes_under_way_ += size;
    }
}

std::optional<Instant> Line::next_arrival(const LinkPlan& link) const {
    if (pieces_.empty()) return std::nullopt;
    return pieces_.front().sent + link.round_trip / 2;
}

std::optional<Instant> Line::next_departure() const {
    return can_send() ? std::optional(sends_until_) : std::nullopt;
}

bool Line::can_send() const { return !waiting_.empty() && bytes_under_way_ < kDelayedBytesMax; }

}  // namespace asterias::faults
