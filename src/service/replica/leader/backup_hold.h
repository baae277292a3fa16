// service/replica/leader/backup_hold.h: pauses a leader's writes while a backup opens its views in
// all groups (core/store/items.h).
//
// 1. Only one backup holds a group at a time, so that two backups cannot wait for each other.
// 2. A hold ends on Release or Close, when its lease expires, or when the leadership is lost.
// 3. Release reports whether the hold was unbroken. So the lease only limits how long writers wait,
//    and the correctness of a backup does not depend on clocks.
// Threading: one shard.
#pragma once

#include <charconv>

#include "core/store/items.h"
#include "service/replica/apply/applier.h"

namespace asterias::replica {

class BackupHold {
public:
    explicit BackupHold(const Group& group) : group_(group) {}

    bool stops_transactions() const { return state_ != State::Released && is_on(); }
    bool stops_writes() const { return state_ == State::Frozen && is_on(); }
    bool is_of(int64_t view) const { return view == view_ && stops_transactions(); }
    bool has_lasted(int64_t view) const { return view == view_ && state_ == State::Released; }

    // A delayed duplicate of the command does not restart the backup's pause of writes.
    void begin(const kv::Command& hold) {
        if (hold.number2 == view_ || stops_transactions()) return;
        const std::string_view text = hold.values[0].view();
        int64_t lease_ms = 0;
        std::from_chars(text.data(), text.data() + text.size(), lease_ms);
        view_ = hold.number2;
        state_ = State::Holding;
        until_ = group_.now() + milliseconds(std::clamp<int64_t>(lease_ms, 0, kv::kHoldMillisMax));
    }
    void freeze(int64_t view) {
        if (is_of(view)) state_ = State::Frozen;
    }
    void end(int64_t view) {
        if (is_of(view)) state_ = state_ == State::Frozen ? State::Released : State::None;
    }
    void lose() { state_ = State::None; }

private:
    enum class State : uint8_t { None, Holding, Frozen, Released };

    bool is_on() const { return state_ != State::None && group_.now() < until_; }

    const Group& group_;
    State state_ = State::None;
    int64_t view_ = -1;
    Instant until_;
};

}  // namespace asterias::replica
