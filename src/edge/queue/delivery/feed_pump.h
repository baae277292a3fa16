// edge/queue/delivery/feed_pump.h: puts the events of a feed into the queue of a delivery.
// 1. The cursor is the only message of a queue of its own, and the node that has its lease reads
//    the feed. The cursor is not a key, so a flush keeps it, and storing it causes no event.
// 2. One transaction acknowledges the old cursor, and puts the events and the new cursor. It fails
//    as a whole if the lease has ended, so each event enters the queue exactly once.
// 3. If the feed cannot continue, an event `gap` enters the queue together with a fresh cursor.
#pragma once

#include "edge/queue/delivery/mover.h"
#include "edge/shared/api.h"

namespace asterias::edge_delivery {

class FeedPump final : public Mover {
public:
    using Mover::Mover;

    void start() override;
    void add_findings(std::vector<admin::Finding>& all) const override;

private:
    static constexpr size_t kPageEventsMax = 256;

    api::AsteriasFeed feed_command() const;
    api::QueueTake take_command() const;
    api::QueuePut put_command(const std::string& event) const;
    void make_first_cursor();
    void take_cursor(const kv::Reply& messages);
    void read();
    void take_page(const kv::Reply& reply);
    void report_gap(const std::string& reason);
    // `on_stored` runs if the transaction is known to have committed.
    void store(std::vector<resp::Request> puts, const Bytes& cursor,
               std::function<void()> on_stored);
    void let_go(const kv::Reply& error);

    const std::string cursors_ = route::cursor_queue_of(parts_.name);
    Bytes receipt_, cursor_;  // receipt_ is empty unless this node reads the feed
    size_t page_events_ = kPageEventsMax;
    bool has_history_ = true;
    std::optional<Instant> gap_at_;
    std::string gap_reason_;
};

}  // namespace asterias::edge_delivery
