// edge/queue/delivery/courier.h: takes the messages of a queue, and calls a service with each.
// 1. A message is acknowledged only after a status of 2xx, so it is delivered at least once.
// 2. Every call for one message has the same Idempotency-Key, on any node.
// 3. A message whose call was certainly not sent returns to the queue without using up an attempt.
//    No message is taken while the service has no healthy instance.
#pragma once

#include <list>

#include "edge/queue/delivery/mover.h"
#include "service/names/view.h"

namespace asterias::edge_delivery {

class Courier final : public Mover {
public:
    using Mover::Mover;

    void start() override;
    void add_findings(std::vector<admin::Finding>& all) const override;

private:
    struct Held {
        Held(Bytes given, port::Shard& shard) : receipt(std::move(given)), renewal(shard) {}

        Bytes receipt;
        edge::Timer renewal;
        edge::Span span;  // of this attempt, until the queue has the verdict
    };
    using HeldIterator = std::list<Held>::iterator;

    bool has_service() const;
    void await_service();
    void take(const kv::Reply& messages);
    // Also begins the span of the attempt.
    resp::Request call_for(const api::QueueMessage& message, edge::Span& span) const;
    void prolong_later(HeldIterator held);
    void settle(HeldIterator held, const kv::Reply& response);
    resp::Request verdict_on(const Bytes& receipt, const kv::Reply& response);
    resp::Request give_back_untried(const Bytes& receipt);

    std::list<Held> held_;
    bool is_taking_ = false;
    std::optional<names::View::Watcher> watcher_;
    edge::Timer look_{parts_.gateway.shard};
    uint64_t failures_ = 0;  // consecutive failures
    std::string last_failure_;
    Instant failed_at_{};
};

}  // namespace asterias::edge_delivery
