// service/replica/feed/publisher.h: the leader's side of the subscription channel: records the
// events of each entry, and sends them to the gateways that want them.
#pragma once

#include <deque>
#include <map>

#include "core/feed/history.h"
#include "core/feed/messages.h"
#include "service/replica/apply/applier.h"
#include "service/replica/leader/round.h"

namespace asterias::replica {

// The leader's side of the subscription channel. It sends the events of its own entries to the
// gateways that want them, once these entries are committed.
// 1. A filter is confirmed when all entries that were proposed before it came are committed. Later
//    entries were evaluated with their events, so the stream misses none from there on.
// 2. A stream ends with the leadership, when its gateway does not read, and when it falls silent.
class Publisher {
public:
    Publisher(Group& group, Applier& applier) : group_(group), applier_(applier) {}

    // `from` is a gateway of `node`. Requires: the message is for a leader.
    void receive(NodeId node, const Origin& from, feed::Message message);
    bool has_streams() const { return !streams_.empty(); }
    void propose(LogIndex entry, feed::Events events);
    // Sends what is committed.
    void run();
    void tick();
    void lose();

private:
    using Gateway = std::pair<NodeId, ShardId>;
    struct Stream {
        Origin origin;
        uint64_t id = 0, received = 0, sent = 0;
        Instant heard{};
        feed::FilterMap<bool> filters{};
        // Subscribe messages, each with the last entry that was proposed when it came.
        std::deque<std::pair<uint64_t, LogIndex>> unconfirmed{};
        feed::Update update{};  // the next one
        size_t update_bytes = 0;
    };
    struct Asked {
        Gateway gateway;
        uint64_t stream;
        feed::Replay replay;
    };

    void subscribe(Stream& stream, const feed::Subscribe& change);
    void add(Stream& stream, const feed::Event& event);
    void send_update(Stream& stream, feed::Position next);
    void send_lost(const Origin& to, uint64_t stream);
    void start_replays();
    std::optional<feed::Replayed> without_reading(const feed::Replay& replay) const;
    port::Task<> read_history(Asked asked);
    void answer(const Asked& asked, feed::Replayed replayed);

    Group& group_;
    Applier& applier_;
    std::map<Gateway, Stream> streams_;
    std::deque<std::pair<LogIndex, feed::Events>> proposed_;
    std::deque<Asked> replays_;  // bounded by the gateways
    size_t reading_ = 0;
};

// The events of the entry that a leader is making. They go into the history, and to the publisher.
// While there is neither a history nor a stream, none are made.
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
