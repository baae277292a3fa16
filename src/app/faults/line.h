// app/faults/line.h: one direction of a connection that is delayed or throttled.
//
// 1. Bytes arrive in the order in which they were added. Many are under way at the same time.
// 2. At most kDelayedBytesMax are under way. The others wait, and the owner bounds those.
// 3. A throttled line books its wire for one short piece at a time, so lines share a wire evenly.
// 4. A new delay also applies to the bytes that are under way.
//
// Threading: a Line belongs to one shard. A Wire may be used by any thread.
#pragma once

#include <atomic>
#include <deque>
#include <optional>

#include "app/faults/plan.h"
#include "base/bytes.h"
#include "base/chain.h"
#include "base/time.h"

namespace asterias::faults {

// One direction of a link, which all of its connections share.
class Wire {
public:
    // Occupies the wire for this time, as early as possible, and returns the end of that time.
    Instant book(Instant now, Duration time);

private:
    std::atomic<Instant> free_at_{};
};

class Line {
public:
    explicit Line(Wire& wire) : wire_(wire) {}

    // The bytes that are not under way yet.
    Chain& waiting() { return waiting_; }
    size_t waiting_bytes() const { return waiting_.size(); }
    bool empty() const { return waiting_.empty() && pieces_.empty(); }
    void clear();

    // Returns the next piece that has arrived.
    std::optional<Bytes> take(Instant now, const LinkPlan& link);
    // Puts waiting bytes on their way.
    void send(Instant now, const LinkPlan& link);
    // When take() has work next, or nothing if no piece is under way.
    std::optional<Instant> next_arrival(const LinkPlan& link) const;
    // When send() has work next, or nothing if that depends on other calls.
    std::optional<Instant> next_departure() const;

private:
    struct Piece {
        Instant sent;
        Bytes bytes;
    };
    bool can_send() const;

    Wire& wire_;
    Chain waiting_;
    std::deque<Piece> pieces_;
    size_t bytes_under_way_ = 0;
    Instant sends_until_;
};

}  // namespace asterias::faults
