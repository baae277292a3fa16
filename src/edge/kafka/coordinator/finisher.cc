#include "edge/kafka/coordinator/finisher.h"

#include <list>
#include <set>

#include "base/mutant.h"
#include "edge/shared/worker.h"
#include "edge/topic/topics.h"
#include "port/scope.h"

namespace asterias::edge_kafka {
namespace {

constexpr size_t kSilencesKeptMost = 1024;  // silent transactions examined at once

bool is_failure(const kv::Reply& reply) { return reply.kind == kv::Reply::Kind::Error; }

bool has_unknown_partition(const kv::Reply& reply) {
    const auto answer = kv::answer_in<topic::Positions>(reply);
    return !answer || std::ranges::count(answer->partitions, topic::Refusal::UnknownPartition,
                                         &topic::Position::refusal) > 0;
}

std::optional<Stripings> likely_stripings(Store& store, const consumer::Decision& decision) {
    Stripings stripings;
    for (const consumer::Partition& one : decision.partitions) {
        auto likely = edge::topics_of(store.gateway()).likely_striping(one.topic);
        if (!likely) return std::nullopt;
        stripings[one.topic] = std::move(*likely);
    }
    return stripings;
}

// Asks the list of topics. A deleted topic gets the empty striping. References outlive the task.
port::Task<std::optional<Stripings>> listed_stripings(Store& store, execute::StreamId stream,
                                                      const consumer::Decision& decision) {
    Stripings stripings;
    std::vector<kv::Command> questions;
    for (const consumer::Partition& one : decision.partitions)
        if (stripings.try_emplace(one.topic).second)
            questions.push_back(topic::command_of(topic::List{one.topic, 1}));
    const auto replies = co_await store.run_all(std::move(questions), stream);
    for (const kv::Reply& reply : replies) {
        const auto page = kv::answer_in<topic::Listing>(reply);
        if (!page) co_return std::nullopt;
        for (const topic::Topic& listed : page->topics)
            stripings[listed.name] = listed.striping;
    }
    co_return stripings;
}

std::vector<kv::Command> markers_of(const consumer::Decision& decision,
                                    const Stripings& stripings) {
    const records::Producer producer{decision.producer.id, decision.producer.epoch};
    std::vector<kv::Command> markers;
    for (auto& [group, partitions] : by_log_group(decision.partitions, stripings))
        markers.push_back(topic::command_of(
            group, topic::End{std::move(partitions), producer, decision.number, decision.commits}));
    return markers;
}

// Returns true if each partition has its marker or is deleted. A wrong group answers like the group
// of a deleted partition, so that answer counts only if the list of topics has named the group.
// References outlive the task.
port::Task<bool> write_markers(Store& store, execute::StreamId stream,
                               const consumer::Decision& decision) {
    if (const auto likely = likely_stripings(store, decision)) {
        const auto replies = co_await store.run_all(markers_of(decision, *likely), stream);
        if (std::ranges::any_of(replies, is_failure)) co_return false;
        if (std::ranges::none_of(replies, has_unknown_partition)) co_return true;
    }
    const auto listed = co_await listed_stripings(store, stream, decision);
    if (!listed) co_return false;
    const auto replies = co_await store.run_all(markers_of(decision, *listed), stream);
    co_return std::ranges::none_of(replies, is_failure);
}

// Writes the commit or abort markers, then completes the transaction. `store` outlives the task.
port::Task<bool> mark_and_complete(Store& store, execute::StreamId stream,
                                   consumer::Decision decision) {
    const bool is_marked = co_await write_markers(store, stream, decision);
    if (!is_marked && !MUTANT(kafka_complete_without_markers)) co_return false;
    kv::Command complete = consumer::command_of(
        consumer::Complete{decision.transactional_id, decision.producer.id, decision.number});
    const kv::Reply reply = co_await store.run(std::move(complete), stream);
    co_return !is_failure(reply);
}

// Aborts an open transaction that the coordinator does not know. The coordinator learns of a
// transaction before the partitions do, and forgets it last. So an unknown transaction is lost, or
// has just ended, in which case End changes nothing. The store must outlive the task.
port::Task<> abort_if_lost(Store& store, execute::StreamId stream, kv::Facet group,
                           topic::Open open) {
    kv::Command question = consumer::command_of(consumer::ReadDecided{open.transactional_id});
    const kv::Reply reply = co_await store.run(std::move(question), stream);
    const auto known = consumer::result_of<consumer::ReadDecided>(reply);
    if (!known ||
        (known->unfinished_producer == open.producer.id && known->unfinished_number == open.number))
        co_return;
    kv::Command end =
        topic::command_of(group, topic::End{open.partitions, open.producer, open.number});
    co_await store.run(std::move(end), stream);
}

class Finisher final : public edge::Worker, private feed::Listener {
public:
    explicit Finisher(edge::Gateway& gateway)
        : gateway_(gateway), store_(gateway), scope_(gateway.shard) {}

    void start() override {
        if (!gateway_.about.feed) return;
        using Kind = feed::Filter::Kind;
        subscribe(kv::Facet::Consumers,
                  {Kind::Key, Bytes::literal(consumer::kDecidedNotification)});
        // A subscription sends nothing until its keyspace exists.
        for (size_t group = 0; group < kv::kBulkGroupsMax; ++group)
            subscribe(topic::log_group(group),
                      {Kind::Prefix, Bytes::literal(topic::kSilenceNotification)});
    }

    // Reports an open transaction that cannot end because the keyspace @consumers is missing.
    std::vector<admin::Finding> findings() const override {
        if (!stranded_ || has_coordinator() ||
            gateway_.now() - stranded_->heard > milliseconds(3 * topic::kSilenceMs))
            return {};
        return {{admin::FindingCode::TopicTransactionOrphaned,
                 NodeId(gateway_.about.node),
                 {},
                 {},
                 "an open transaction blocks the readers of the topic " + stranded_->topic +
                     ", because the keyspace @consumers was dropped",
                 "Run asterias topic groups " + stranded_->topic +
                     ", which creates a new, empty @consumers. All transactions that were open in "
                     "the old keyspace are then aborted for good."}};
    }

    port::Task<> close() override {
        notifications_.clear();
        store_.stop();
        co_await scope_.close();
    }

private:
    struct Stranded {
        std::string topic;
        Instant heard;
    };

    void subscribe(kv::Facet facet, const feed::Filter& filter) {
        notifications_.emplace_back(*gateway_.about.feed,
                                    feed::Selection{.filter = filter, .facet = facet},
                                    static_cast<feed::Listener&>(*this));
    }
    kv::Facet facet_of(KeyspaceId part) const {
        for (const feed::Subscription& notification_key : notifications_)
            if (!notification_key.parts().empty() && notification_key.parts().front().id == part)
                return notification_key.selection().facet;
        return kv::Facet::None;
    }
    bool has_coordinator() const {
        return gateway_.about.feed->leader_of(kv::Facet::Consumers).has_value();
    }

    // Notifications repeat until the work is done, so a missed one only causes a delay.
    void on_event(KeyspaceId part, const feed::Event& event) override {
        if (!event.names_key()) return;
        if (event.key.view().starts_with(topic::kSilenceNotification))
            return on_silence(facet_of(part), event.key.suffix(topic::kSilenceNotification.size()));
        is_called_ = true;
        if (!std::exchange(is_finishing_, true)) scope_.spawn("kafka.finisher", finish_all());
    }

    // Sends nothing while @consumers is missing: a request would create it and block its restore.
    void on_silence(kv::Facet group, const Bytes& told) {
        const auto open = members::decode<topic::Open>(told);
        if (!kv::is_log(group) || !open || open->partitions.size() != 1 ||
            open->transactional_id.empty())
            return;
        if (!has_coordinator()) {
            stranded_ = {open->partitions[0].topic, gateway_.now()};
        } else if (silences_.size() < kSilencesKeptMost && silences_.insert(told).second) {
            scope_.spawn("kafka.silence", examine(group, told, *open));
        }
    }

    port::Task<> examine(kv::Facet group, Bytes told, topic::Open open) {
        co_await abort_if_lost(store_, store_.new_stream(), group, std::move(open));
        silences_.erase(told);
    }

    port::Task<> finish_all() {
        const execute::StreamId stream = store_.new_stream();
        consumer::ReadDecided next{.is_behind = true};
        while (!next.transactional_id.empty() || std::exchange(is_called_, false)) {
            kv::Command command = consumer::command_of(next);
            const kv::Reply reply = co_await store_.run(std::move(command), stream);
            const auto found = consumer::result_of<consumer::ReadDecided>(reply);
            if (!found) break;
            next.transactional_id.clear();
            for (const consumer::Decision& decision : found->decisions) {
                co_await mark_and_complete(store_, stream, decision);
                next.transactional_id = decision.transactional_id;
            }
        }
        is_finishing_ = false;
    }

    edge::Gateway& gateway_;
    Store store_;
    std::list<feed::Subscription> notifications_;
    std::set<Bytes> silences_;  // notifications about silent transactions, under examination
    std::optional<Stranded> stranded_;
    bool is_called_ = false, is_finishing_ = false;
    port::Scope scope_;
};

}  // namespace

std::multimap<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions, const Stripings& stripings) {
    constexpr size_t kPartitionsOfCall = 1024;
    std::multimap<kv::Facet, std::vector<topic::Partition>> calls;
    std::map<kv::Facet, std::vector<topic::Partition>*> last_of;
    for (const consumer::Partition& one : partitions) {
        const kv::Facet group = topic::group_of(one.topic, stripings.at(one.topic), one.index);
        auto*& last = last_of[group];
        if (!last || last->size() == kPartitionsOfCall) last = &calls.insert({group, {}})->second;
        last->push_back({one.topic, one.index});
    }
    return calls;
}

port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id) {
    kv::Command command = consumer::command_of(consumer::ReadDecided{std::move(transactional_id)});
    const kv::Reply reply = co_await store.run(std::move(command), stream);
    auto found = consumer::result_of<consumer::ReadDecided>(reply);
    if (!found || found->decisions.empty()) co_return found.has_value();
    co_return co_await mark_and_complete(store, stream, std::move(found->decisions[0]));
}

std::unique_ptr<edge::Worker> make_finisher(edge::Gateway& gateway) {
    return std::make_unique<Finisher>(gateway);
}

}  // namespace asterias::edge_kafka
