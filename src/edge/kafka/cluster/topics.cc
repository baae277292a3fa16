// CreateTopics, DeleteTopics and CreatePartitions. Each topic is a transaction of its own, and is
// complete when the response leaves.
#include "edge/kafka/cluster/placement.h"
#include "edge/kafka/cluster/topic_ids.h"
#include "edge/kafka/handlers.h"

namespace asterias::edge_kafka {
namespace {

constexpr std::string_view kNoAssignments =
    "replicas cannot be assigned, because the balancer of Asterias places them";

// The cluster decides how many copies there are. As in Kafka, it refuses more than it has nodes.
Fault check_copies(const edge::About& about, int16_t copies) {
    if (copies == -1 || copies == 1) return {};
    const size_t nodes = about.layout ? about.layout().nodes.size() : 1;
    if (copies > 0 && std::cmp_less_equal(copies, nodes)) return {};
    return {Code::InvalidReplicationFactor, "the replication factor must be -1, or 1 to " +
                                                std::to_string(nodes) + ", the number of nodes"};
}

// Fills in the ID, the size and the settings in `made`. The references outlive the task.
port::Task<Fault> create_topic(Exchange& exchange, const kafka::create_topics::AskedTopic& wanted,
                               edge::Topics::Mode mode, kafka::create_topics::Topic& made) {
    Parts& parts = exchange.parts;
    if (Fault fault = check_change(exchange, Action::CreateTopic, wanted.name)) co_return fault;
    if (!wanted.assignments.empty())
        co_return Fault{Code::InvalidReplicaAssignment, std::string(kNoAssignments)};
    if (Fault fault = check_copies(parts.gateway.about, wanted.replication_factor)) co_return fault;
    topic::Topic topic{.name = wanted.name, .partitions = wanted.partitions};
    if (wanted.partitions == -1)
        topic.partitions = static_cast<int32_t>(parts.options.default_partitions);
    for (const auto& [name, value] : wanted.settings)
        if (const auto taken = value ? topic::set(topic.settings, name, *value)
                                     : topic::unset(topic.settings, name);
            !taken)
            co_return Fault{Code::InvalidConfig, taken.error().context};
    const auto created = co_await change_topic(
        exchange, [&](auto& topics, auto done) { topics.create(topic, mode, std::move(done)); });
    if (!created) co_return fault_of(created, Code::InvalidPartitions);
    if (mode == edge::Topics::Mode::Change) made.id = uuid_of((*created)->id);
    made.partitions = topic.partitions;
    if (exchange.version < 5) co_return Fault();
    Placement placement = co_await Placement::of(parts, {*created});
    made.replication_factor = static_cast<int16_t>(placement.of(**created, 0).replicas.all.size());
    if (!exchange.allows(Action::DescribeTopicSettings, wanted.name)) co_return Fault();
    for (const auto& shown : settings_of(**created))
        made.settings.push_back({shown.name, shown.value, shown.is_read_only, shown.source});
    co_return Fault();
}

// The references outlive the task.
port::Task<Fault> grow_topic(Exchange& exchange, const kafka::create_partitions::AskedTopic& wanted,
                             edge::Topics::Mode mode) {
    if (Fault fault = check_change(exchange, Action::AlterTopic, wanted.name)) co_return fault;
    if (wanted.assignments && !wanted.assignments->empty())
        co_return Fault{Code::InvalidReplicaAssignment, std::string(kNoAssignments)};
    const auto edit = [count = wanted.partitions](topic::Topic& topic) -> Result<> {
        if (std::exchange(topic.partitions, count) != count) return {};
        return fail(Errc::InvalidArgument,
                    "ERR the topic has " + std::to_string(count) + " partitions already");
    };
    const auto grown = co_await change_topic(exchange, [&](auto& topics, auto done) {
        topics.alter(wanted.name, edit, mode, std::move(done));
    });
    co_return fault_of(grown, Code::InvalidPartitions);
}

// Fills in the name or the ID, whichever the request lacks. The references outlive the task.
port::Task<Fault> delete_topic(Exchange& exchange, kafka::delete_topics::AskedTopic& wanted) {
    if (wanted.id && !wanted.name.empty())
        co_return Fault{Code::InvalidRequest, "name a topic or give its ID, but not both"};
    std::string name = wanted.name;
    if (wanted.id) {
        const auto found = co_await ask_topics<std::vector<edge::TopicPtr>>(
            exchange.parts, [&](auto& topics, auto done) {
                topics.look_up_ids({topic_id_in(wanted.id)}, std::move(done));
            });
        if (!found) co_return Fault{Code::RequestTimedOut, found.error().context};
        if (!found->front()) co_return Fault{Code::UnknownTopicId, "no topic has this ID"};
        name = found->front()->name;
        if (!exchange.sees(name)) co_return Fault{Code::TopicAuthorizationFailed};
        wanted.name = name;
    }
    Fault fault = check_change(exchange, Action::DeleteTopic, name);
    // Code that cleans up ignores only this error, which Kafka gives for any unknown name.
    if (fault.code == Code::InvalidTopic) fault.code = Code::UnknownTopicOrPartition;
    if (fault) co_return fault;
    const auto removed = co_await change_topic(exchange, [&](auto& topics, auto done) {
        topics.remove(name, std::move(done), topic_id_in(wanted.id));
    });
    fault = fault_of(removed, Code::InvalidTopic);
    if (wanted.id && fault.code == Code::UnknownTopicOrPartition) fault.code = Code::UnknownTopicId;
    if (removed && *removed) wanted.id = uuid_of((*removed)->id);
    co_return fault;
}

}  // namespace

port::Task<kafka::create_topics::Response> serve_create_topics(
    Exchange& exchange, kafka::create_topics::Request request) {
    exchange.allow(request.timeout_ms);
    kafka::create_topics::Response response;
    for (const auto& wanted : request.topics) {
        auto& made = response.topics.emplace_back(wanted.name);
        Fault fault =
            co_await create_topic(exchange, wanted, mode_of(request.only_validates), made);
        made.code = fault.code;
        made.message = std::move(fault.message);
        if (!exchange.may_add(sizeof made + made.settings.size() * sizeof made.settings[0])) break;
    }
    co_return response;
}

port::Task<kafka::delete_topics::Response> serve_delete_topics(
    Exchange& exchange, kafka::delete_topics::Request request) {
    exchange.allow(request.timeout_ms);
    for (std::string& name : request.names)
        request.topics.push_back({std::move(name)});
    kafka::delete_topics::Response response;
    for (auto& wanted : request.topics) {
        const Fault fault = co_await delete_topic(exchange, wanted);
        if (fault.code == Code::UnknownServerError)
            exchange.parts.report_refusal(exchange.line->peer, fault.message);
        response.topics.push_back({wanted.name, wanted.id, fault.code, fault.message});
        if (wanted.id && wanted.name.empty()) response.topics.back().name.reset();
    }
    co_return response;
}

port::Task<kafka::create_partitions::Response> serve_create_partitions(
    Exchange& exchange, kafka::create_partitions::Request request) {
    exchange.allow(request.timeout_ms);
    kafka::create_partitions::Response response;
    for (const auto& wanted : request.topics) {
        const Fault fault = co_await grow_topic(exchange, wanted, mode_of(request.only_validates));
        response.topics.push_back({wanted.name, fault.code, fault.message});
    }
    co_return response;
}

}  // namespace asterias::edge_kafka
