// service/replica/modes/position.h: the question by which a replica learns how far behind it is. It
// is a linearizable read, so its answer stands on an entry that has every acknowledged write.
#pragma once

#include <deque>

#include "core/store/calls.h"
#include "core/store/command.h"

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

// The writes of clients in the latest entries of one leadership.
class WriteTally {
public:
    // Requires: the indexes rise.
    void note(LogIndex entry, uint64_t writes);
    // The reply to the question: the writes in all entries behind the asker's, or nil if they are
    // not known.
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
