// edge/file/collector/courier.h: moves arrivals and events from outboxes to queues and topics.
// 1. Messages leave the outbox and enter their target in one transaction, so each arrives once.
// 2. Outboxes take turns. After a failure, an outbox is skipped for a while.
// 3. A transaction locks @files until its target answers, so a read first confirms that the target
//    has a leader. For a target that had none, other outboxes do not wait for that read.
// Threading: one shard.
#pragma once

#include <map>

#include "edge/file/collector/chore.h"
#include "edge/shared/retry.h"
#include "wire/admin/findings.h"

namespace asterias::edge_collector {

class Courier final : public CollectorTask {
public:
    explicit Courier(edge::Context& gateway);

    // Names the targets that accept no events. service/file reports late arrivals.
    std::vector<admin::Finding> findings() const;

private:
    using Reached = file::FileOutcome<edge::Files::TopicPtr>;
    struct OutboxFailures {
        edge::FailureStreak streak;
        Instant retry_at{};
        bool is_reachable = false;
        std::string error;
    };

    file::ReadChores question() const override;
    void work(file::PendingWork pending_work) override;
    void end_pass(const file::Totals& totals);
    void reach(const std::string& outbox, std::move_only_function<void(Reached)> then);
    void probe(const std::string& outbox);
    void deliver(file::PendingWork pending_work, edge::Files::TopicPtr topic);
    void add_failure(const std::string& outbox, const file::Failure& failure, bool is_reachable);

    std::string after_queue_;
    bool has_moved_ = false;  // a message has moved during this pass over the outboxes
    Instant pass_began_{};
    std::map<std::string, OutboxFailures> outbox_failures_;  // by outbox
    Counter &arrivals_, &events_;
    edge::Anchor<Courier> courier_anchor_{*this};
};

}  // namespace asterias::edge_collector
