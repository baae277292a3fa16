// service/feed/reader.h: the feed of some keys of one database. A reader returns every change from
// its cursor on, once and in the order of each keyspace, or it ends with a Gap. What the channel
// did not bring, it asks the history for: the time before it began, a change of leader, and the
// events for which it had no room. Threading: one shard.
#pragma once

#include <functional>
#include <list>

#include "service/feed/channel.h"
#include "service/feed/cursor.h"

namespace asterias::feed {

// Why events are missing.
enum class Gap : uint8_t {
    Compacted,  // the history does not reach back so far
    NoHistory,
    Moved,     // a keyspace was created or dropped, or the cursor is that of other keys
    Overflow,  // one command changed too many keys
};

class Reader final : private Listener {
public:
    static constexpr size_t kUnreadBytesMax = 16 * 1024 * 1024;  // feed-reader-bytes-max

    // Without a cursor it begins now. The channel outlives it.
    Reader(Channel& channel, Selection selection, uint16_t database, std::optional<Cursor> from);
    ~Reader();

    // Called when one of the answers below may have changed. It must not call the reader.
    std::function<void()> on_news;

    const Selection& selection() const { return subscription_.selection(); }
    bool has_keyspaces() const { return !parts_.empty(); }
    // False until each leader has said where "now" is. Then cursor() and next() may be called.
    bool has_begun() const;
    // It has all events that the leaders have sent.
    bool is_live() const;
    bool has_history() const;
    bool has_next() const;
    // Requires: has_next(). No event is a Step or an Overflow.
    std::pair<KeyspaceId, Event> next();
    // Behind the last event that next() has returned.
    Cursor cursor() const;
    // Set when the events before the gap are taken.
    std::optional<Gap> gap() const { return has_next() ? std::nullopt : gap_; }

private:
    struct Part {
        KeyspaceId keyspace;
        bool has_begun = false, is_asking = false;
        // `ready` has the events before `filled` that were not taken. While the keyspace is open,
        // `later` has those from `joined` on, until `filled` reaches them. Then the part is live.
        Position filled{};
        std::optional<Position> joined{};
        std::list<Event> ready{}, later{};

        bool is_live() const { return joined && filled >= *joined; }
    };

    void on_event(KeyspaceId keyspace, const Event& event) override;
    void on_open(KeyspaceId keyspace) override;
    void on_lost(KeyspaceId keyspace) override;
    void on_moved() override { end(Gap::Moved); }
    void on_replayed(KeyspaceId keyspace, Replayed replayed) override;

    Part& part_of(KeyspaceId keyspace);
    bool wants(const Event& event) const;
    void add(Part& part, const Event& event);
    void catch_up(Part& part);
    void drop(std::list<Event>& events);
    void charge(size_t bytes);
    void release(size_t bytes);
    void end(Gap gap);
    void tell() const {
        if (on_news) on_news();
    }

    Channel& channel_;
    Subscription subscription_;
    const uint16_t database_;
    std::vector<Part> parts_;
    size_t turn_ = 0;  // the part that next() looks at first
    size_t unread_bytes_ = 0;
    std::optional<Gap> gap_;
};

}  // namespace asterias::feed
