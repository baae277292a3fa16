#include "edge/kafka/coordinator/asking.h"

#include "edge/kafka/cluster/listing.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {

Code coordinator_code(Exchange& exchange, const kv::Reply& reply) {
    using consumer::Refusal;
    exchange.parts.gateway.recorder.count_refusal(reply.text.view());
    if (errors::is(reply, errors::OverLimit))
        exchange.parts.report_refusal(exchange.line->peer, errors::sentence(reply.text.view()));
    switch (consumer::refusal_in(reply)) {
        case Refusal::InvalidGroup:
            return Code::InvalidGroupId;
        case Refusal::InvalidRequest:
        case Refusal::InvalidHeartbeat:
            return Code::InvalidRequest;
        case Refusal::InvalidSession:
            return Code::InvalidSessionTimeout;
        case Refusal::InconsistentProtocol:
            return Code::InconsistentGroupProtocol;
        case Refusal::UnknownMember:
        case Refusal::HasMembers:
            return Code::UnknownMemberId;
        case Refusal::FencedInstance:
            return Code::FencedInstanceId;
        case Refusal::IllegalGeneration:
            return Code::IllegalGeneration;
        case Refusal::Rebalancing:
            return Code::RebalanceInProgress;
        case Refusal::FencedEpoch:
            return Code::FencedMemberEpoch;
        case Refusal::StaleEpoch:
            return Code::StaleMemberEpoch;
        case Refusal::UnreleasedInstance:
            return Code::UnreleasedInstanceId;
        case Refusal::GroupFull:
        case Refusal::TooManyPartitions:
            return Code::GroupMaxSizeReached;
        case Refusal::TooManyGroups:
        case Refusal::TooManyIds:
        case Refusal::TransactionTooLarge:
            return Code::PolicyViolation;
        case Refusal::NoGroup:
        case Refusal::NotUpgradable:
            return Code::GroupIdNotFound;
        case Refusal::CommitTooLarge:
            return Code::InvalidCommitOffsetSize;
        case Refusal::MetadataTooLarge:
            return Code::OffsetMetadataTooLarge;
        case Refusal::InvalidTimeout:
            return Code::InvalidTransactionTimeout;
        case Refusal::UnknownProducer:
            return Code::InvalidProducerIdMapping;
        case Refusal::FencedProducer:
            return Code::InvalidProducerEpoch;
        case Refusal::Superseded:
            return Code::NotCoordinator;
        case Refusal::Unfinished:
            return Code::ConcurrentTransactions;
        case Refusal::InvalidState:
            return Code::InvalidTxnState;
        case Refusal::OffsetChanged:
        case Refusal::Other:
            break;
    }
    if (errors::is(reply, errors::TryAgain, errors::ClusterDown, errors::Loading, errors::Unknown))
        return Code::CoordinatorNotAvailable;
    exchange.parts.report_refusal(exchange.line->peer, reply.text.view());
    return Code::UnknownServerError;
}

bool may_use_group(Exchange& exchange, std::string_view group) {
    return exchange.permits(resp::CommandId::TopicCommit, users::kRead, group);
}

bool may_use_transactions(Exchange& exchange, std::string_view transactional_id) {
    return exchange.permits(resp::CommandId::TopicAppend, users::kWrite, transactional_id);
}

// The Locate call creates @consumers if necessary, and makes the router find its leader.
port::Task<Coded<Broker>> find_coordinator(Exchange& exchange) {
    const auto located = co_await consult(exchange, consumer::Locate());
    if (!located) co_return std::unexpected(located.error());
    const std::vector<Broker> all = co_await exchange.parts.brokers.list();
    co_return Brokers::serving(
        all, edge::topics_of(exchange.parts.gateway).leader_of(kv::Facet::Consumers));
}

void fail_rest(std::vector<kafka::TopicCodes>& topics, Code code) {
    for (kafka::TopicCodes& topic : topics)
        for (kafka::PartitionCode& partition : topic.partitions)
            if (partition.code == Code::None) partition.code = code;
}

port::Task<Coded<KnownTopics>> learn_topics(Exchange& exchange, KnownTopics topics) {
    if (topics.empty()) co_return topics;
    std::vector<std::string> names;
    for (const auto& [name, topic] : topics)
        names.push_back(name);
    const auto look_up = [&names](edge::Topics& list, auto done) {
        list.look_up(std::move(names), std::move(done));
    };
    const auto found = co_await ask_topics<std::vector<edge::TopicPtr>>(exchange.parts, look_up);
    if (!found) co_return std::unexpected(Code::CoordinatorLoadInProgress);
    for (const edge::TopicPtr& topic : *found)
        if (topic) topics[topic->name] = {topic->id, topic->partitions, topic->striping};
    co_return topics;
}

}  // namespace asterias::edge_kafka
