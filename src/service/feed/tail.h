// service/feed/tail.h: buffers the latest events of one selection for all of its readers. A reader
// is only a position, so the cost of an event does not grow with their number. A tail outlives its
// last reader for a while, so that a long poll can resume without reading the history. Threading:
// one shard.
#pragma once

#include <list>
#include <memory>

#include "service/feed/channel.h"
#include "service/feed/limits.def"

namespace asterias::feed {

inline constexpr Duration kTailTime = seconds(30);  // how long events and unused tails are kept

class Tails;

class Tail final : private Listener {
public:
    // The buffered events of one keyspace or partition.
    struct Strand {
        Part part;
        bool is_open = false;
        Position from{};  // while is_open, `events` holds every event from this position on
        std::deque<std::pair<Instant, Event>> events{};
        // A range without events, which ends where the stream was last lost.
        Position quiet_from{}, quiet_until{};
        uint64_t losses = 0;
    };

    Tail(Tails& all, Selection selection);
    ~Tail();

    Subscription& subscription() { return subscription_; }
    const std::map<KeyspaceId, Strand>& strands() const { return strands_; }
    // Increases whenever the set of keyspaces or partitions changes.
    uint64_t regroupings() const { return regroupings_; }
    // Whether the selected keys have moved to other keyspaces, so that no more events arrive.
    bool has_moved() const { return has_moved_; }
    // Calls `news` once, at the next change of this tail. `news` must not call the tail.
    void wake(const std::function<void()>& news) { waking_[&news] = ++wakes_; }
    void forget(const std::function<void()>& news) { waking_.erase(&news); }

private:
    friend class Tails;
    void on_event(KeyspaceId part, const Event& event) override;
    void on_open(KeyspaceId part) override;
    void on_lost(KeyspaceId part) override;
    void on_moved() override;
    void on_regrouped() override;

    void drop_first(Strand& strand);
    // Drops the oldest events until at most `bytes_max` remain and none is older than `since`.
    void trim(size_t bytes_max, Instant since = {});
    void tell();

    Tails& all_;
    Subscription subscription_;
    std::map<KeyspaceId, Strand> strands_;
    uint64_t regroupings_ = 0;
    size_t bytes_ = 0;
    bool has_moved_ = false;
    std::map<const std::function<void()>*, uint64_t> waking_;  // callback -> registration order
    uint64_t wakes_ = 0;
    size_t readers_ = 0;
    Instant unused_since_;
    size_t unused_bytes_ = 0;
    std::list<Tail*>::iterator unused_at_;
};

class Tails {
public:
    // `clock` and `channel` must outlive this object, which must outlive the tails from open().
    Tails(const port::Clock& clock, Channel& channel) : clock_(clock), channel_(channel) {}

    std::shared_ptr<Tail> open(const Selection& selection);
    void close(Tail& tail);
    // Drops events and unused tails older than kTailTime. Call about once a second until empty().
    void expire();
    const Layout& layout() const { return channel_.layout(); }
    bool empty() const { return tails_.empty(); }
    size_t bytes() const { return bytes_; }

private:
    friend class Tail;
    void make_room();
    void remove_unused(Tail& tail);

    const port::Clock& clock_;
    Channel& channel_;
    size_t bytes_ = 0, unused_bytes_ = 0;
    std::list<Tail*> unused_;  // the oldest first
    std::map<Selection, std::shared_ptr<Tail>> tails_;
};

}  // namespace asterias::feed
