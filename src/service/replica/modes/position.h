// service/replica/modes/position.h: the request with which a replica measures its lag. It is a
// linearizable read, so its reply refers to an entry that includes every acknowledged write.
#pragma once

#include <deque>

#include "core/dial/dial.h"
#include "core/raft/core.h"
#include "service/execute/copies.h"

namespace asterias::replica {

inline kv::Command position_question(KeyspaceId keyspace, LogIndex own) {
    return {.op = kv::Op::Call,
            .keyspace = keyspace,
            .number = kv::kPositionCall,
            .number2 = static_cast<int64_t>(own.value)};
}
inline bool asks_position(const kv::Command& command) {
    return command.op == kv::Op::Call && command.number == kv::kPositionCall;
}

// The answer to execute::copies_question(). Requires: `raft` is the status of a leader.
execute::Copies copies_of(const raft::Status& raft, dial::Mode mode);

// Counts the client writes in the latest entries of the current leader's term.
class WriteTally {
public:
    // Requires: `entry` increases from call to call.
    void note(LogIndex entry, uint64_t writes);
    // Returns the number of writes after the asking replica's index, or nil if it is not known.
    kv::Reply answer(const kv::Command& question) const;

private:
    struct Entry {
        LogIndex index;
        uint64_t writes_before;
    };
    std::deque<Entry> entries_;
    uint64_t writes_ = 0;
};

}  // namespace asterias::replica
