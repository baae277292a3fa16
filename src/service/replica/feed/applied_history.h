// service/replica/feed/applied_history.h: what every replica knows of its history and of recent
// changes, as of the entries that it has applied.
#pragma once

#include "core/feed/history.h"
#include "port/engine.h"

namespace asterias::replica {

class AppliedHistory {
public:
    explicit AppliedHistory(GroupId group) : state_key_(feed::state_key(group)) {}

    // At the start, and after an install. Both references outlive the task. Errors: those of the
    // engine; Corrupt, Unsupported.
    port::Task<Result<void>> load(port::Engine& engine, port::Shard& shard, LogIndex applied);
    // An entry writes the record of a key, or a record of the history.
    void note_change(LogIndex entry) { last_change_ = entry; }
    void note(const kv::Write& write);

    const feed::HistoryState& state() const { return state_; }
    // No later entry has changed a key.
    LogIndex last_change() const { return last_change_; }

private:
    const Bytes state_key_;
    feed::HistoryState state_;
    LogIndex last_change_;
};

}  // namespace asterias::replica
