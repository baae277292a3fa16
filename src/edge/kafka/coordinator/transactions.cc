// The requests of transactional producers, and the completion of transactions that are decided.
#include <list>
#include <set>

#include "base/hash.h"
#include "base/mutant.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/handlers.h"
#include "edge/kafka/store.h"
#include "edge/shared/gateway.h"
#include "edge/shared/worker.h"
#include "edge/topic/topics.h"
#include "facet/consumer/calls.h"
#include "facet/topic/calls.h"
#include "port/scope.h"

namespace asterias::edge_kafka {

// Completes transactions whose commit or abort is decided.
// 1. Markers are written first, and then the transaction is complete. Both steps may be repeated,
//    by several nodes at once.
// 2. The node that requested the decision runs both steps. If it fails, or a timeout made the
//    decision, a notification wakes the worker on every node, even without a Kafka port.
// 3. A transaction is aborted if it is open in a partition but unknown to the coordinator. This
//    happens only after a drop or a restore of @consumers.
// Threading: one shard.

using Stripings = std::map<std::string, kv::Striping>;  // by the name of the topic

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

// Divides the partitions into the lists for single calls, each with the group that it goes to.
// Requires: `stripings` has the topics of all partitions.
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
        : gateway_(gateway), store_(gateway), scope_(gateway.shard), timer_(gateway.shard) {}

    void start() override {
        if (!gateway_.about.feed) return;
        using Kind = feed::Filter::Kind;
        subscribe(kv::Facet::Consumers,
                  {Kind::Key, Bytes::literal(consumer::kDecidedNotification)});
        watch_new_groups();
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
        timer_.cancel();
        notifications_.clear();
        store_.stop();
        co_await scope_.close();
    }

private:
    struct Stranded {
        std::string topic;
        Instant heard;
    };

    void watch_new_groups() {
        for (const auto& [facet, holder] : gateway_.about.feed->layout().routes().facets)
            if (kv::is_log(facet) && watched_.insert(facet).second)
                subscribe(facet, {feed::Filter::Kind::Prefix,
                                  Bytes::literal(topic::kSilenceNotification)});
        timer_.start(milliseconds(topic::kSilenceMs), [this] { watch_new_groups(); });
    }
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
    std::set<kv::Facet> watched_;
    edge::Timer timer_;
};

// Returns a nonzero ID that tells this connection from all others in the cluster.
uint64_t connection_of(const Exchange& exchange) {
    const std::string name = std::to_string(exchange.parts.brokers.own_id()) + " " +
                             std::to_string(exchange.line->id) + " " + exchange.line->peer.address;
    return stable_hash(name) | 1;
}

consumer::Writer writer_of(const Exchange& exchange, const auto& request) {
    return {request.transactional_id,
            {request.producer_id, request.producer_epoch},
            connection_of(exchange)};
}

// Clients know the code ProducerFenced only from the version `since` of an API on.
Code with_fencing(const Exchange& exchange, Code code, int16_t since) {
    return code == Code::InvalidProducerEpoch && exchange.version >= since ? Code::ProducerFenced
                                                                           : code;
}

// Returns true if the ID has no decided transaction left. The store must outlive the task.
port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id) {
    kv::Command command = consumer::command_of(consumer::ReadDecided{std::move(transactional_id)});
    const kv::Reply reply = co_await store.run(std::move(command), stream);
    auto found = consumer::result_of<consumer::ReadDecided>(reply);
    if (!found || found->decisions.empty()) co_return found.has_value();
    co_return co_await mark_and_complete(store, stream, std::move(found->decisions[0]));
}

port::Task<bool> finish_for(Exchange& exchange, const consumer::Writer& writer) {
    return finish_transaction(exchange.parts.store, exchange.stream(), writer.transactional_id);
}

// Closes a connection that the producer has replaced, because its request may be old and delayed.
// If the request is new, the client sends it again on a new connection.
template <typename Request>
port::Task<Coded<typename Request::Result>> ask_as_writer(Exchange& exchange, Request request) {
    if (!may_use_transactions(exchange, request.writer.transactional_id))
        co_return std::unexpected(Code::TransactionalIdAuthorizationFailed);
    auto result = co_await consult(exchange, request);
    if (code_in(result) == Code::ConcurrentTransactions) {
        const bool is_finished = co_await finish_for(exchange, request.writer);
        if (is_finished) result = co_await consult(exchange, request);
    }
    if (code_in(result) == Code::NotCoordinator)
        exchange.closes = "its producer has used a later connection for its transactions";
    co_return result;
}

port::Task<Coded<consumer::Grant>> grant_producer(Exchange& exchange, consumer::InitProducer init) {
    if (init.writer.transactional_id.empty()) {
        if (!exchange.subject().may_for_some_name(Action::WriteTopic) &&
            !exchange.permits(Action::WriteIdempotently))
            co_return std::unexpected(Code::ClusterAuthorizationFailed);
        const auto plain = co_await consult(exchange, init);
        // On this code, a Java producer without a transactional ID would seek its coordinator.
        if (code_in(plain) == Code::CoordinatorNotAvailable)
            co_return std::unexpected(Code::CoordinatorLoadInProgress);
        co_return plain;
    }
    if (milliseconds(init.timeout_ms) > exchange.parts.options.transaction_timeout_max)
        co_return std::unexpected(refuse_by_setting(exchange, Code::InvalidTransactionTimeout,
                                                    "the transaction timeout",
                                                    "kafka-transaction-timeout-max"));
    auto grant = co_await ask_as_writer(exchange, init);
    if (grant && grant->must_finish) {
        const bool is_finished = co_await finish_for(exchange, init.writer);
        if (is_finished) grant = co_await ask_as_writer(exchange, init);
    }
    if (grant && grant->must_finish) co_return std::unexpected(Code::ConcurrentTransactions);
    co_return grant;
}

// If a producer's transaction is gone, a timeout or a newer producer has fenced its epoch.
Code code_of_opening(topic::Refusal refusal) {
    if (refusal == topic::Refusal::NoTransaction) return Code::InvalidProducerEpoch;
    return static_cast<Code>(refusal);
}

// Tells the coordinator before the partitions, so that no partition has an untracked transaction.
port::Task<Code> open_partitions(Exchange& exchange, consumer::Extend extend, Stripings stripings) {
    const auto numbered = co_await ask_as_writer(exchange, extend);
    if (!numbered) co_return numbered.error();
    const records::Producer producer{extend.writer.producer.id, extend.writer.producer.epoch};
    std::vector<kv::Command> openings;
    for (auto& [group, partitions] : by_log_group(extend.partitions, stripings))
        openings.push_back(
            topic::command_of(group, topic::Open{std::move(partitions), producer, numbered->number,
                                                 extend.writer.transactional_id}));
    const auto replies = co_await exchange.run_all(std::move(openings));
    for (const kv::Reply& reply : replies) {
        const auto positions = kv::answer_in<topic::Positions>(reply);
        if (!positions) co_return coordinator_code(exchange, reply);
        for (const topic::Position& position : positions->partitions)
            if (position.refusal != topic::Refusal::None)
                co_return code_of_opening(position.refusal);
    }
    co_return Code::None;
}

// Returns the code for the partitions without their own code. `request` must outlive the task.
port::Task<Code> add_partitions(Exchange& exchange, consumer::Writer writer,
                                std::vector<kafka::TopicCodes>& request) {
    if (!may_use_transactions(exchange, writer.transactional_id))
        co_return Code::TransactionalIdAuthorizationFailed;
    const auto known = co_await learn_topics(exchange, names_in(request));
    if (!known) co_return known.error();
    std::set<consumer::Partition> partitions;
    Stripings stripings;
    bool is_whole = true;
    for (auto& [name, id, items] : request) {
        stripings[name] = known->at(name).striping;
        const bool may_write =
            !known->at(name).is_internal && exchange.permits(Action::WriteTopic, name);
        for (kafka::PartitionCode& item : items) {
            if (!may_write)
                item.code = Code::TopicAuthorizationFailed;
            else if (!known->at(name).has(item.index))
                item.code = Code::UnknownTopicOrPartition;
            else
                partitions.insert({name, item.index});
            is_whole = is_whole && item.code == Code::None;
        }
    }
    if (!is_whole) co_return Code::OperationNotAttempted;
    consumer::Extend extend{std::move(writer), {partitions.begin(), partitions.end()}};
    co_return co_await open_partitions(exchange, std::move(extend), std::move(stripings));
}

}  // namespace

std::unique_ptr<edge::Worker> make_finisher(edge::Gateway& gateway) {
    return std::make_unique<Finisher>(gateway);
}

// InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.

port::Task<kafka::init_producer_id::Response> serve_init_producer_id(
    Exchange& exchange, kafka::init_producer_id::Request request) {
    using kafka::init_producer_id::Response;
    if (request.transactional_id == "") co_return Response{.code = Code::InvalidRequest};
    consumer::InitProducer init{{request.transactional_id.value_or(""),
                                 {request.producer_id, request.producer_epoch},
                                 connection_of(exchange)},
                                request.timeout_ms};
    const auto grant = co_await grant_producer(exchange, std::move(init));
    if (!grant) co_return Response{.code = with_fencing(exchange, grant.error(), 4)};
    co_return Response{.producer_id = grant->producer.id, .producer_epoch = grant->producer.epoch};
}

port::Task<kafka::add_partitions_to_txn::Response> serve_add_partitions_to_txn(
    Exchange& exchange, kafka::add_partitions_to_txn::Request request) {
    kafka::add_partitions_to_txn::Response response{.topics = codes_for(request.topics)};
    const Code code =
        co_await add_partitions(exchange, writer_of(exchange, request), response.topics);
    fail_rest(response.topics, with_fencing(exchange, code, 2));
    co_return response;
}

// Pending offsets are stored in the same keyspace as the transaction, so they need no marker.
port::Task<kafka::add_offsets_to_txn::Response> serve_add_offsets_to_txn(
    Exchange& exchange, kafka::add_offsets_to_txn::Request request) {
    using kafka::add_offsets_to_txn::Response;
    if (!may_use_group(exchange, request.group))
        co_return Response{.code = Code::GroupAuthorizationFailed};
    consumer::Extend extend{writer_of(exchange, request)};
    const auto opened = co_await ask_as_writer(exchange, std::move(extend));
    co_return Response{.code = with_fencing(exchange, code_in(opened), 2)};
}

// The decision is final once it is stored. If a marker fails here, the finisher writes it later.
port::Task<kafka::end_txn::Response> serve_end_txn(Exchange& exchange,
                                                   kafka::end_txn::Request request) {
    const consumer::Decide decide{writer_of(exchange, request), request.commits};
    const auto decided = co_await ask_as_writer(exchange, decide);
    if (decided && decided->is_changed) co_await finish_for(exchange, decide.writer);
    co_return kafka::end_txn::Response{.code = with_fencing(exchange, code_in(decided), 2)};
}

}  // namespace asterias::edge_kafka
