// service/replica/leader/round.h: one evaluation of the queue, which becomes one log entry.
#pragma once

#include <functional>
#include <vector>

#include "core/feed/event.h"
#include "core/session/effects.h"
#include "service/replica/driver/parts.h"
#include "service/replica/limits.def"

namespace asterias::replica {

struct PendingWrite {
    Origin origin;
    session::SessionId session;
    uint64_t sequence;
    kv::Reply reply;
    bool overtaken = false;  // higher numbers of its session may stand before it
    std::vector<kv::Published> published{};
};
struct PendingRead {
    Origin origin;
    LogIndex depends_on;
    kv::Reply reply;
    bool needs_quorum = true;  // also in the mode `async`
};
struct PendingSpan {  // a read of all keys
    Incoming request;
    LogIndex depends_on;
    Instant began;
    int64_t asked_ms = 0;
};
struct Round {  // one evaluation of the queue; becomes one entry
    session::Effects effects;
    std::vector<PendingWrite> writes;
    std::vector<PendingRead> reads;
    std::vector<PendingSpan> spans;
    feed::Events events;
    LogIndex index;                          // of the entry
    uint64_t commands = 0;                   // that write
    size_t bytes = 0;                        // the entry is no larger
    size_t read_bytes = 0, write_bytes = 0;  // of the replies
    uint64_t work = 0;                       // bytes touched, or what takes as long
    bool has_overtaken = false;              // among its writes
    bool needs_quorum = false;               // one of its writes, also in the mode `async`
    bool full = false;  // the next command has to wait until proposals are applied
    kv::Revision revision() const { return kv::revision_of(index, commands); }
};
// What a write takes in an entry beside its key and record, at most.
inline constexpr size_t kWriteBytes = 12;

// A read has taken these engine keys for expired at `now_ms`. It is answered
// with `reply` when their deletion is in the log.
using AnswerExpired = std::function<void(Incoming request, const std::vector<Bytes>& expired,
                                         int64_t now_ms, kv::Reply reply)>;

}  // namespace asterias::replica
