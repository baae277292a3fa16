// CreateTopics, DeleteTopics and CreatePartitions. Each topic is a transaction of its own, and is
// complete when the response leaves.
#include "edge/kafka/handlers.h"
#include "edge/kafka/listing.h"

namespace asterias::edge_kafka {
namespace {

constexpr std::string_view kNoAssignments =
    "replicas cannot be assigned, because the balancer of Asterias places them";

struct Wanted {
    Bytes name{};
    int32_t partitions = 0;
    int16_t copies = -1;
    bool has_assignments = false;
    std::vector<std::pair<Bytes, std::optional<Bytes>>> settings{};
};

size_t skip_brokers(kafka::Reader& in) {
    return in.array([&in] { return in.i32(); }).size();
}

Wanted read_creation(kafka::Reader& in) {
    Wanted wanted{in.text(), in.i32(), in.i16()};
    wanted.has_assignments = !in.array([&in] { return in.i32(), skip_brokers(in); }).empty();
    wanted.settings = in.array([&in] { return std::pair{in.text(), in.nullable_text()}; });
    return wanted;
}

// The cluster decides how many copies there are. As in Kafka, it refuses more than it has nodes.
Fault check_copies(const edge::About& about, int16_t copies) {
    if (copies == -1 || copies == 1) return {};
    const size_t nodes = about.layout ? about.layout().nodes.size() : 1;
    if (copies > 0 && std::cmp_less_equal(copies, nodes)) return {};
    return {Code::InvalidReplicationFactor, "the replication factor must be -1, or 1 to " +
                                                std::to_string(nodes) + ", the number of nodes"};
}

// The references outlive the task.
port::Task<Fault> create_topic(Exchange& exchange, const Wanted& wanted, edge::Topics::Mode mode) {
    Parts& parts = exchange.parts;
    if (Fault fault = check_change(exchange, resp::CommandId::TopicCreate, wanted.name))
        co_return fault;
    if (wanted.has_assignments)
        co_return Fault{Code::InvalidReplicaAssignment, std::string(kNoAssignments)};
    if (Fault fault = check_copies(parts.gateway.about, wanted.copies)) co_return fault;
    topic::Topic topic{.name = wanted.name.str(), .partitions = wanted.partitions};
    if (wanted.partitions == -1)
        topic.partitions = static_cast<int32_t>(parts.options.default_partitions);
    for (const auto& [name, value] : wanted.settings)
        if (const auto taken = value ? topic::set(topic.settings, name.view(), value->view())
                                     : topic::unset(topic.settings, name.view());
            !taken)
            co_return Fault{Code::InvalidConfig, taken.error().context};
    const auto made = co_await ask_topics<edge::TopicPtr>(
        parts, [&](auto& topics, auto done) { topics.create(topic, mode, std::move(done)); });
    co_return fault_of(made, Code::InvalidPartitions);
}

// The references outlive the task.
port::Task<Fault> grow_topic(Exchange& exchange, const Wanted& wanted, edge::Topics::Mode mode) {
    if (Fault fault = check_change(exchange, resp::CommandId::TopicAlter, wanted.name))
        co_return fault;
    if (wanted.has_assignments)
        co_return Fault{Code::InvalidReplicaAssignment, std::string(kNoAssignments)};
    const auto edit = [count = wanted.partitions](topic::Topic& topic) -> Result<> {
        if (std::exchange(topic.partitions, count) != count) return {};
        return fail(Errc::InvalidArgument,
                    "ERR the topic has " + std::to_string(count) + " partitions already");
    };
    const auto grown =
        co_await ask_topics<edge::TopicPtr>(exchange.parts, [&](auto& topics, auto done) {
            topics.alter(wanted.name.str(), edit, mode, std::move(done));
        });
    co_return fault_of(grown, Code::InvalidPartitions);
}

}  // namespace

port::Task<> serve_create_topics(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Wanted> all = in.array([&in] { return read_creation(in); });
    in.i32();  // the time-out
    const auto mode = mode_of(exchange.version >= 1 && in.boolean());
    if (!in.ok()) co_return;
    if (exchange.version >= 2) exchange.out.i32(0);
    exchange.out.count(all.size());
    for (const Wanted& wanted : all) {
        const Fault fault = co_await create_topic(exchange, wanted, mode);
        exchange.out.text(wanted.name).fault(fault, exchange.version >= 1);
    }
}

port::Task<> serve_delete_topics(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Bytes> names = in.array([&in] { return in.text(); });
    in.i32();  // the time-out
    if (!in.ok()) co_return;
    if (exchange.version >= 1) exchange.out.i32(0);
    exchange.out.count(names.size());
    for (const Bytes& name : names) {
        Fault fault = check_change(exchange, resp::CommandId::TopicDelete, name);
        // Code that cleans up ignores only this error, which Kafka gives for any unknown name.
        if (fault.code == Code::InvalidTopic) fault.code = Code::UnknownTopicOrPartition;
        if (!fault) {
            const auto removed = co_await ask_topics<edge::TopicPtr>(
                exchange.parts,
                [&](auto& topics, auto done) { topics.remove(name.str(), std::move(done)); });
            fault = fault_of(removed, Code::InvalidTopic);
        }
        if (fault.code == Code::UnknownServerError)
            exchange.parts.report_refusal(exchange.line->peer, fault.message);
        exchange.out.text(name).code(fault.code);
    }
}

port::Task<> serve_create_partitions(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Wanted> all = in.array([&in] {
        Wanted wanted{in.text(), in.i32()};
        wanted.has_assignments = !in.array([&in] { return skip_brokers(in); }).empty();
        return wanted;
    });
    in.i32();  // the time-out
    const auto mode = mode_of(in.boolean());
    if (!in.ok()) co_return;
    exchange.out.i32(0).count(all.size());
    for (const Wanted& wanted : all) {
        const Fault fault = co_await grow_topic(exchange, wanted, mode);
        exchange.out.text(wanted.name).fault(fault);
    }
}

}  // namespace asterias::edge_kafka
