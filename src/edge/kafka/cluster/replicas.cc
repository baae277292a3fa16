// DescribeLogDirs, ListPartitionReassignments and ElectLeaders: what tools ask about replicas.
#include "edge/kafka/cluster/placement.h"
#include "edge/kafka/handlers.h"

namespace asterias::edge_kafka {
namespace {

struct Selection {
    std::vector<edge::TopicPtr> topics;  // sorted by name
    std::vector<std::vector<int32_t>> partitions;
};

// Returns the named partitions that exist, or all partitions, of the topics that the user may see.
// The references must outlive the task.
port::Task<Result<Selection>> select_partitions(
    Exchange& exchange, const std::optional<std::vector<kafka::NamedPartitions>>& named) {
    const auto all = co_await ask_topics<std::vector<edge::TopicPtr>>(
        exchange.parts, [](auto& topics, auto done) { topics.list(std::move(done)); });
    if (!all) co_return std::unexpected(all.error());
    std::map<std::string_view, std::set<int32_t>> wanted;
    for (size_t i = 0; named && i < named->size(); ++i)
        wanted[(*named)[i].name].insert((*named)[i].partitions.begin(),
                                        (*named)[i].partitions.end());
    Selection selection;
    const bool sees_all = exchange.allows(Action::ListAllNames);
    for (const edge::TopicPtr& topic : *all) {
        if ((named && !wanted.contains(topic->name)) || !(sees_all || exchange.sees(topic->name)))
            continue;
        selection.topics.push_back(topic);
        std::vector<int32_t>& indexes = selection.partitions.emplace_back();
        for (int32_t index = 0; index < topic->partitions; ++index)
            if (!named || wanted[topic->name].contains(index)) indexes.push_back(index);
    }
    co_return selection;
}

// The exchange must outlive the task.
port::Task<Result<std::vector<kafka::describe_log_dirs::Topic>>> weigh_own_partitions(
    Exchange& exchange, Selection selection) {
    KafkaParts& parts = exchange.parts;
    Placement placement = co_await Placement::of(parts, selection.topics);
    topic::Look look;
    for (size_t i = 0; i < selection.topics.size(); ++i)
        for (const topic::Topic& topic = *selection.topics[i];
             int32_t index : selection.partitions[i])
            if (std::ranges::count(placement.of(topic, index).replicas.all, parts.brokers.own_id()))
                look.items.push_back({{topic.name, index}});
    const auto positions = co_await ask_topics<std::vector<topic::Position>>(
        parts, [&](auto& list, auto done) { list.look(selection.topics, look, std::move(done)); });
    if (!positions) co_return std::unexpected(positions.error());
    std::vector<kafka::describe_log_dirs::Topic> topics;
    for (size_t i = 0; i < look.items.size(); ++i) {
        const auto& [name, index] = look.items[i].partition;
        if (topics.empty() || topics.back().name != name) topics.push_back({name});
        topics.back().partitions.push_back({index, static_cast<int64_t>((*positions)[i].bytes)});
    }
    co_return topics;
}

}  // namespace

port::Task<kafka::describe_log_dirs::Response> serve_describe_log_dirs(
    Exchange& exchange, kafka::describe_log_dirs::Request request) {
    using kafka::describe_log_dirs::Response;
    if (!exchange.permits(Action::DescribeCluster))
        co_return Response{.code = Code::ClusterAuthorizationFailed};
    kafka::describe_log_dirs::Directory directory{.code = Code::KafkaStorageError};
    if (auto selection = co_await select_partitions(exchange, request.topics))
        if (auto topics = co_await weigh_own_partitions(exchange, std::move(*selection)))
            directory = {.topics = std::move(*topics)};
    const Survey& survey = exchange.parts.brokers.survey();
    directory.path = survey.directory;
    if (survey.space) {
        directory.total_bytes = static_cast<int64_t>(survey.space->total);
        directory.usable_bytes = static_cast<int64_t>(survey.space->available);
    }
    co_return Response{.directories = {std::move(directory)}};
}

// The moves are those of the balancer, or of `asterias replica`.
port::Task<kafka::list_partition_reassignments::Response> serve_list_partition_reassignments(
    Exchange& exchange, kafka::list_partition_reassignments::Request request) {
    using kafka::list_partition_reassignments::Response;
    if (!exchange.permits(Action::DescribeCluster))
        co_return Response{.code = Code::ClusterAuthorizationFailed};
    const auto selection = co_await select_partitions(exchange, request.topics);
    if (!selection)
        co_return Response{.code = Code::RequestTimedOut, .message = selection.error().context};
    Placement placement = co_await Placement::of(exchange.parts, selection->topics);
    Response response;
    for (size_t i = 0; i < selection->topics.size(); ++i) {
        kafka::list_partition_reassignments::Topic moving{selection->topics[i]->name};
        for (const int32_t index : selection->partitions[i])
            if (const Replicas& now = placement.of(*selection->topics[i], index).replicas;
                !now.adding.empty())
                moving.partitions.push_back({index, now.all, now.adding, now.removing});
        if (!moving.partitions.empty()) response.topics.push_back(std::move(moving));
    }
    co_return response;
}

// The leader of a partition is always its preferred replica, and Raft elects by itself. As in
// Kafka, a request for all partitions does not list those that need no election.
port::Task<kafka::elect_leaders::Response> serve_elect_leaders(
    Exchange& exchange, kafka::elect_leaders::Request request) {
    kafka::elect_leaders::Response response;
    if (!exchange.permits(Action::AlterCluster)) response.code = Code::ClusterAuthorizationFailed;
    if (!request.topics) co_return response;
    const auto selection = co_await select_partitions(exchange, request.topics);
    std::map<std::string_view, int32_t> counts;
    for (size_t i = 0; selection && i < selection->topics.size(); ++i)
        counts[selection->topics[i]->name] = selection->topics[i]->partitions;
    for (const auto& [name, indexes] : *request.topics) {
        auto& partitions = response.topics.emplace_back(name).partitions;
        for (const int32_t index : indexes)
            partitions.push_back({index, response.code != Code::None ? response.code
                                         : !selection                ? Code::RequestTimedOut
                                         : index >= 0 && index < counts[name]
                                             ? Code::ElectionNotNeeded
                                             : Code::UnknownTopicOrPartition});
    }
    co_return response;
}

}  // namespace asterias::edge_kafka
