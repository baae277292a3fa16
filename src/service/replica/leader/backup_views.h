// service/replica/leader/backup_views.h: the frozen views that backups read, at a leader.
//
// 1. A view is opened like any read of all keys (spans.h), so it holds every write that was
//    acknowledged before, and whole entries only.
// 2. A cursor says everything about a position. A read may be repeated.
// 3. A view ends when it is closed, when its lease runs out, or with the leadership.
// 4. The view of a group that has retired shows only its scripts.
#pragma once

#include <map>

#include "service/replica/leader/backup_hold.h"

namespace asterias::replica {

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
