#include "edge/file/collector/courier.h"

#include "base/text.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"
#include "facet/file/events/calls.h"
#include "facet/queue/api.h"
#include "facet/queue/orders.h"
#include "facet/topic_commands/cursor.h"

namespace asterias::edge_collector {
namespace {

constexpr Duration kProbePatience = seconds(60);
constexpr size_t kTargetsReported = 20;

file::EventTarget target_of_outbox(const std::string& outbox) {
    return file::target_in(outbox).value_or(file::EventTarget{false, outbox});
}

file::Event event_in(const Bytes& message) { return members::decode<file::Event>(message).value(); }

void add_queue_puts(kv::Command& all, const file::PendingWork& pending_work) {
    const bool has_events = file::target_in(pending_work.outbox.queue).has_value();
    const Bytes queue = Bytes::copy(target_of_outbox(pending_work.outbox.queue).name);
    for (const Bytes& message : pending_work.messages) {
        const Bytes body = has_events ? Bytes::copy(file::json_of(event_in(message))) : message;
        const api::QueuePut put{.queue = queue, .body = body, .content_type = "application/json"};
        all.batch.push_back(queue::command_of(queue::Call::Put, resp::values_of(put)));
    }
}

// A record has the time of its delivery, because a topic may refuse or delete old records.
void add_topic_appends(kv::Command& all, const file::PendingWork& pending_work,
                       const topic::Topic& topic, int64_t now_ms) {
    std::map<int32_t, std::vector<records::Record>> of_partition;
    for (const Bytes& message : pending_work.messages) {
        const file::Event event = event_in(message);
        const Bytes key = Bytes::copy(event.path.bucket + "/" + event.path.key);
        of_partition[topic_commands::partition_of_key(key.view(), topic.partitions)].push_back(
            {.timestamp = now_ms, .key = key, .value = Bytes::copy(file::json_of(event))});
    }
    std::map<kv::Facet, topic::Append> of_group;
    for (const auto& [partition, batch] : of_partition)
        of_group[topic.group_of(partition)].items.push_back(
            {{topic.name, partition}, records::build(batch)});
    for (auto& [group, append] : of_group) {
        append.is_all_or_nothing = true;
        all.batch.push_back(topic::command_of(group, append));
    }
}

std::optional<file::Failure> failure_of_transaction(const kv::Reply& reply) {
    if (reply.kind != kv::Reply::Kind::Array) return file::failure_in(reply);
    const auto failed = std::ranges::find(reply.items, kv::Reply::Kind::Error, &kv::Reply::kind);
    if (failed == reply.items.end()) return std::nullopt;
    return file::failure_in(*failed);
}

}  // namespace

Courier::Courier(edge::Context& gateway)
    : CollectorTask(gateway),
      arrivals_(
          gateway.registry.counter("asterias_file_arrivals_total",
                                   "Messages about new files that this node has put into queues.")),
      events_(gateway.registry.counter(
          "asterias_file_events_total",
          "Events of buckets that this node has put into queues and topics.")) {}

std::vector<admin::Finding> Courier::findings() const {
    std::vector<admin::Finding> all;
    for (const auto& [outbox, trouble] : outbox_failures_) {
        const auto target = file::target_in(outbox);
        if (!target || !trouble.streak.has_lasted(gateway_.now())) continue;
        all.push_back(
            admin::Finding(admin::FindingCode::FileNotificationsLate,
                           "events of buckets are waiting for " + target->shown() + ": " +
                               without_controls(trouble.error),
                           "Create that target, or make room in it. The events are kept until it "
                           "accepts them. asterias file ls shows the rules that send them.")
                .about({target->name}));
        if (all.size() == kTargetsReported) break;
    }
    return all;
}

file::ReadChores Courier::question() const {
    file::ReadChores asked{after_queue_};
    for (const auto& [outbox, trouble] : outbox_failures_)
        if (trouble.retry_at > gateway_.now()) asked.skipped.push_back(outbox);
    return asked;
}

void Courier::work(file::PendingWork pending_work) {
    after_queue_ = pending_work.outbox.queue;
    if (pending_work.messages.empty()) return end_pass(pending_work.totals);
    if (const auto known = outbox_failures_.find(after_queue_); known != outbox_failures_.end()) {
        const bool is_due = known->second.retry_at <= gateway_.now();
        const bool is_reachable = known->second.is_reachable;
        if (is_due && !is_reachable) probe(after_queue_);
        if (!is_due || !is_reachable) return end_round(Next::GoOn);
    }
    reach(after_queue_, [this, own = std::move(pending_work)](Reached reached) mutable {
        if (reached) return deliver(std::move(own), std::move(*reached));
        add_failure(own.outbox.queue, reached.error(), false);
        end_round(Next::GoOn);
    });
}

// An outbox that was due for the whole pass, and was not tried, has been emptied by another node.
void Courier::end_pass(const file::Totals& totals) {
    std::erase_if(outbox_failures_, [&](const auto& entry) {
        return totals.arrivals == 0 || entry.second.retry_at < pass_began_;
    });
    pass_began_ = gateway_.now();
    const bool has_moved = std::exchange(has_moved_, false);
    end_round(totals.arrivals == 0 ? Next::Rest : has_moved ? Next::GoOn : Next::Pause);
}

// A missing queue counts as reached, because its first message creates it.
void Courier::reach(const std::string& outbox, std::move_only_function<void(Reached)> then) {
    const file::EventTarget target = target_of_outbox(outbox);
    // A look-up would recreate a dropped list of topics.
    if (target.is_topic && !gateway_.about.feed->leader_of(kv::Facet::Topics))
        return then(std::unexpected(
            file::Failure{file::Refusal::NoObject, edge::no_topic(target.name).context}));
    edge::files_of(gateway_.self)
        .reach(target)
        .then([self = courier_anchor_.weak(), is_queue = !target.is_topic,
               next = std::move(then)](Reached reached) mutable {
            if (is_queue && !reached && reached.error().why == file::Refusal::NoObject)
                reached = edge::Files::TopicPtr();
            if (self.get()) next(std::move(reached));
        });
}

void Courier::probe(const std::string& outbox) {
    outbox_failures_.at(outbox).retry_at = gateway_.now() + kProbePatience;
    reach(outbox, [this, outbox](const Reached& reached) {
        const auto known = outbox_failures_.find(outbox);
        if (known == outbox_failures_.end()) return;
        if (!reached) return add_failure(outbox, reached.error(), false);
        known->second.is_reachable = true;
        known->second.retry_at = gateway_.now();
    });
}

void Courier::deliver(file::PendingWork pending_work, edge::Files::TopicPtr topic) {
    // A command would recreate @files if an operator has dropped it meanwhile.
    if (!gateway_.about.feed->leader_of(kv::Facet::Files)) return end_round(Next::Rest);
    kv::Command all{.op = kv::Op::Batch};
    all.batch.push_back(
        file::command_of(file::TakeArrivals{pending_work.outbox, pending_work.messages.size()}));
    if (topic)
        add_topic_appends(all, pending_work, *topic, gateway_.shard.clock().wall().millis());
    else
        add_queue_puts(all, pending_work);
    send(std::move(all),
         [this, topic, own = std::move(pending_work)](const kv::Reply& reply) mutable {
             const std::string& outbox = own.outbox.queue;
             const auto failure = failure_of_transaction(reply);
             if (!failure) {
                 (file::target_in(outbox) ? events_ : arrivals_).add(own.messages.size());
                 outbox_failures_.erase(outbox);
                 has_moved_ = true;
                 return end_round(Next::GoOn);
             }
             const bool has_answered = failure->why != file::Refusal::Unavailable &&
                                       failure->why != file::Refusal::Unknown;
             if (has_answered && own.messages.size() > 1) {
                 // Retry with fewer messages, for which the target may still have room.
                 own.messages.resize((own.messages.size() + 7) / 8);
                 return deliver(std::move(own), topic);
             }
             add_failure(outbox, *failure, has_answered);
             end_round(Next::GoOn);
         });
}

void Courier::add_failure(const std::string& outbox, const file::Failure& failure,
                          bool is_reachable) {
    OutboxFailures& trouble = outbox_failures_[outbox];
    trouble.retry_at = gateway_.now() + trouble.streak.add_failure(gateway_.now());
    trouble.is_reachable = is_reachable;
    trouble.error = failure.text;
}

}  // namespace asterias::edge_collector
