// service/replica/leader/backup_views.h: the frozen views that backups read, at a leader.
//
// 1. A view is opened like any read of all keys (spans.h), so it holds every write that was
//    acknowledged before, and whole entries only.
// 2. A cursor says everything about a position. A read may be repeated.
// 3. A view ends when it is closed, when its lease runs out, or with the leadership.
#pragma once

#include <map>

#include "service/replica/apply/applier.h"

namespace asterias::replica {

class BackupViews {
public:
    BackupViews(Group& group, const Applier& applier);

    // Answers a command of Op::Backup. Before one that opens a view, the caller writes all that was
    // applied to the engine.
    void serve(const Incoming& request);
    void expire();
    void clear();

private:
    struct View {
        std::shared_ptr<port::EngineSnapshot> frozen;
        kv::Reply opened;
        Instant used;
        bool reading = false;
    };
    kv::Reply open(int64_t number);
    port::Task<> read(Origin origin, std::shared_ptr<View> view, Bytes cursor);
    void answer(const Origin& origin, kv::Reply reply);

    Group& group_;
    const Applier& applier_;
    std::map<int64_t, std::shared_ptr<View>> views_;
    Gauge& held_;
};

}  // namespace asterias::replica
