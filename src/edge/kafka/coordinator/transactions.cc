// InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.
#include "base/hash.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/finisher.h"
#include "edge/kafka/handlers.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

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
