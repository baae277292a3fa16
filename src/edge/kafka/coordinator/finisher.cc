#include "edge/kafka/coordinator/finisher.h"

#include <list>
#include <set>

#include "base/mutant.h"
#include "edge/shared/worker.h"
#include "port/scope.h"

namespace asterias::edge_kafka {
namespace {

constexpr size_t kSilencesKeptMost = 1024;  // silent transactions examined at once

bool is_failure(const kv::Reply& reply) { return reply.kind == kv::Reply::Kind::Error; }

// Writes the commit or abort markers, then completes the transaction. `store` outlives the task.
port::Task<bool> mark_and_complete(Store& store, execute::StreamId stream,
                                   consumer::Decision decision) {
    const records::Producer producer{decision.producer.id, decision.producer.epoch};
    std::vector<kv::Command> markers;
    for (auto& [group, partitions] : by_log_group(decision.partitions))
        markers.push_back(topic::command_of(
            group, topic::End{std::move(partitions), producer, decision.number, decision.commits}));
    const auto replies = co_await store.run_all(std::move(markers), stream);
    if (std::ranges::any_of(replies, is_failure) && !MUTANT(kafka_complete_without_markers))
        co_return false;
    kv::Command complete = consumer::command_of(
        consumer::Complete{decision.transactional_id, producer.id, decision.number});
    const kv::Reply reply = co_await store.run(std::move(complete), stream);
    co_return !is_failure(reply);
}

// Aborts an open transaction that the coordinator does not know. The coordinator learns of a
// transaction before the partitions do, and forgets it last. So an unknown transaction is lost, or
// has just ended, in which case End changes nothing. The store must outlive the task.
port::Task<> abort_if_lost(Store& store, execute::StreamId stream, topic::Open open) {
    kv::Command question = consumer::command_of(consumer::ReadDecided{open.transactional_id});
    const kv::Reply reply = co_await store.run(std::move(question), stream);
    const auto known = consumer::result_of<consumer::ReadDecided>(reply);
    if (!known ||
        (known->unfinished_producer == open.producer.id && known->unfinished_number == open.number))
        co_return;
    kv::Command end = topic::command_of(topic::group_of(open.partitions[0]),
                                        topic::End{open.partitions, open.producer, open.number});
    co_await store.run(std::move(end), stream);
}

class Finisher final : public edge::Worker, private feed::Listener {
public:
    explicit Finisher(edge::Gateway& gateway)
        : gateway_(gateway), store_(gateway), scope_(gateway.shard) {}

    void start() override {
        if (!gateway_.about.feed) return;
        using Kind = feed::Filter::Kind;
        subscribe(kv::Facet::Consumers, {Kind::Key, Bytes::literal(consumer::kDecidedBell)});
        for (size_t group = 0; group < topic::kLogGroups; ++group)
            subscribe(topic::log_group(group), {Kind::Prefix, Bytes::literal(topic::kSilenceBell)});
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
        bells_.clear();
        store_.stop();
        co_await scope_.close();
    }

private:
    struct Stranded {
        std::string topic;
        Instant heard;
    };

    void subscribe(kv::Facet facet, const feed::Filter& filter) {
        bells_.emplace_back(*gateway_.about.feed, feed::Selection{.filter = filter, .facet = facet},
                            static_cast<feed::Listener&>(*this));
    }
    bool has_coordinator() const {
        return gateway_.about.feed->leader_of(kv::Facet::Consumers).has_value();
    }

    // Notifications repeat until the work is done, so a missed one only causes a delay.
    void on_event(KeyspaceId, const feed::Event& event) override {
        if (!event.names_key()) return;
        if (event.key.view().starts_with(topic::kSilenceBell))
            return on_silence(event.key.suffix(topic::kSilenceBell.size()));
        is_called_ = true;
        if (!std::exchange(is_finishing_, true)) scope_.spawn("kafka.finisher", finish_all());
    }

    // Sends nothing while @consumers is missing: a request would create it and block its restore.
    void on_silence(const Bytes& told) {
        const auto open = members::decode<topic::Open>(told);
        if (!open || open->partitions.size() != 1 || open->transactional_id.empty()) return;
        if (!has_coordinator()) {
            stranded_ = {open->partitions[0].topic, gateway_.now()};
        } else if (silences_.size() < kSilencesKeptMost && silences_.insert(told).second) {
            scope_.spawn("kafka.silence", examine(told, *open));
        }
    }

    port::Task<> examine(Bytes told, topic::Open open) {
        co_await abort_if_lost(store_, store_.new_stream(), std::move(open));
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
    std::list<feed::Subscription> bells_;
    std::set<Bytes> silences_;  // notifications about silent transactions, under examination
    std::optional<Stranded> stranded_;
    bool is_called_ = false, is_finishing_ = false;
    port::Scope scope_;
};

}  // namespace

std::map<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions) {
    std::map<kv::Facet, std::vector<topic::Partition>> groups;
    for (const consumer::Partition& one : partitions)
        groups[topic::group_of(one.topic, one.index)].push_back({one.topic, one.index});
    return groups;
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
