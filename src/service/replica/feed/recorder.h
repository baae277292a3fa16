// service/replica/feed/recorder.h: the events of the entry that a leader is making. They go into
// the history, and to the publisher. While there is neither a history nor a stream, none are made.
#pragma once

#include "core/feed/describe.h"
#include "service/replica/feed/publisher.h"
#include "service/replica/leader/round.h"

namespace asterias::replica {

class Recorder {
public:
    Recorder(Group& group, const Applier& applier, Publisher& publisher)
        : group_(group), applier_(applier), publisher_(publisher) {}

    // The following require a leader that is ready, except for lose().
    // Looks at the settings of the keyspace. Call it first.
    void follow_catalogue();
    bool is_wanted() const { return writer_->records() || publisher_.has_streams(); }
    // True if the history needs an entry even without commands.
    bool is_due() const { return writer_->is_due(now_ms()); }
    bool may_write() const { return writer_->records() || is_due(); }

    // What these events add to an entry, at most.
    size_t logged_bytes(const feed::Events& events) const;
    // They belong to the command that is logged next.
    static void add(feed::Events events, feed::Author author, Round& round);
    // Adds the writes of the history to the round, which is proposed next.
    void conclude(Round& round);
    void lose() { writer_.reset(); }

private:
    int64_t now_ms() const { return group_.parts.shard.clock().wall().millis(); }

    Group& group_;
    const Applier& applier_;
    Publisher& publisher_;
    std::optional<feed::HistoryWriter> writer_;
    uint64_t generation_ = 0;  // of the catalogue that writer_ follows
};

}  // namespace asterias::replica
