// service/replica/leader/backup_views.h: the frozen views that backups read, at a leader.
//
// 1. A view is opened like any read of all keys (spans.h), so it holds every write that was
//    acknowledged before, and whole entries only.
// 2. A cursor says everything about a position. A read may be repeated.
// 3. A view ends when it is closed, when its lease runs out, or with the leadership.
// 4. The view of a group that has retired shows only its scripts.
#pragma once

#include <charconv>
#include <map>

#include "core/store/items.h"
#include "service/replica/apply/applier.h"

namespace asterias::replica {

// Pauses a leader's writes while a backup opens its views in all groups (core/store/items.h).
//
// 1. Only one backup holds a group at a time, so that two backups cannot wait for each other.
// 2. A hold ends on Release or Close, when its lease expires, or when the leadership is lost.
// 3. Release reports whether the hold was unbroken. So the lease only limits how long writers wait,
//    and the correctness of a backup does not depend on clocks.
// Threading: one shard.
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

class BackupViews {
public:
    BackupViews(Group& group, const Applier& applier);

    // Answers a command of Op::Backup. Before one that opens a view, the caller writes all that was
    // applied to the engine.
    void serve(const Incoming& request);
    void expire();
    void clear();
    BackupHold& hold() { return hold_; }

private:
    struct View {
        std::shared_ptr<port::EngineSnapshot> frozen;
        kv::Reply opened;
        Instant used;
        bool is_retired = false;
        bool reading = false;
    };
    kv::Reply open(int64_t number);
    kv::Reply take_cut_step(const kv::Command& command);
    port::Task<> read(Origin origin, std::shared_ptr<View> view, int64_t step, Bytes cursor);
    void answer(const Origin& origin, kv::Reply reply);

    Group& group_;
    const Applier& applier_;
    std::map<int64_t, std::shared_ptr<View>> views_;
    BackupHold hold_{group_};
    Gauge& held_;
};

}  // namespace asterias::replica
