// Metadata. Each partition lists its group's leader as the only replica, because clients use only
// the leader, and Kafka's tools cannot place replicas here. There is no leader epoch: consumers
// never see uncommitted records, so they never have to detect a truncation.
#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/listing.h"
#include "proto/kafka/operations.h"

namespace asterias::edge_kafka {
namespace {

// One request creates at most this many topics. The rest are created when the client retries.
constexpr size_t kCreatedMax = 16;

struct Described {
    std::string name;
    Code code = Code::None;
    edge::TopicPtr topic{};
    bool is_doubtful = false;  // the list of topics could not be read
};

// Creates a topic with the default number of partitions. The references must outlive the task.
port::Task<> create_on_first_use(Exchange& exchange, Described& one) {
    const topic::Topic wanted{
        .name = one.name,
        .partitions = static_cast<int32_t>(exchange.parts.options.default_partitions)};
    auto made = co_await ask_topics<edge::TopicPtr>(exchange.parts, [&](auto& topics, auto done) {
        topics.create(wanted, edge::Topics::Mode::Change, std::move(done));
    });
    if (!made && made.error().code == Errc::AlreadyExists)
        made = co_await ask_topics<edge::TopicPtr>(exchange.parts, [&](auto& topics, auto done) {
            topics.find(one.name, std::move(done));
        });
    one.topic = made.value_or(nullptr);
    one.code = made                               ? Code::None
               : made.error().code == Errc::Limit ? Code::PolicyViolation
                                                  : Code::LeaderNotAvailable;
}

// The exchange must outlive the task.
port::Task<std::vector<Described>> describe_named(Exchange& exchange, std::vector<Bytes> names,
                                                  bool may_create) {
    std::vector<Described> all;
    std::vector<std::string> asked;
    std::set<Bytes> seen;
    for (const Bytes& name : names) {
        if (!seen.insert(name).second) continue;
        Described& one = all.emplace_back(name.str());
        if (!topic::check_name(one.name))
            one.code = Code::InvalidTopic;
        else if (exchange.sees(one.name) ||
                 exchange.permits(resp::CommandId::TopicInfo, users::kAny, one.name))
            asked.push_back(one.name);
        else
            one.code = Code::TopicAuthorizationFailed;
    }
    const auto found = co_await ask_topics<std::vector<edge::TopicPtr>>(
        exchange.parts, [&](auto& topics, auto done) { topics.look_up(asked, std::move(done)); });
    size_t next = 0, created = 0;
    for (Described& one : all) {
        if (one.code != Code::None) continue;
        one.is_doubtful = !found;
        one.topic =
            found ? (*found)[next++] : edge::topics_of(exchange.parts.gateway).cached(one.name);
        if (one.topic) continue;
        if (found && !may_create)
            one.code = Code::UnknownTopicOrPartition;
        else if (found && !exchange.permits(resp::CommandId::TopicCreate, users::kWrite, one.name))
            one.code = Code::TopicAuthorizationFailed;
        else if (found && ++created <= kCreatedMax)
            co_await create_on_first_use(exchange, one);
        else
            one.code = Code::LeaderNotAvailable;
    }
    co_return all;
}

// Describes all topics that the user may see. The exchange must outlive the task.
port::Task<std::vector<Described>> describe_all(Exchange& exchange) {
    const auto found = co_await ask_topics<std::vector<edge::TopicPtr>>(
        exchange.parts, [](auto& topics, auto done) { topics.list(std::move(done)); });
    std::vector<Described> all;
    if (!found) {
        // Disconnect: the response has no field for this error, and an empty list would be wrong.
        exchange.has_response = false;
        exchange.closes = "the list of topics cannot be read: " + found.error().context;
        co_return all;
    }
    for (const edge::TopicPtr& topic : *found)
        if (exchange.sees(topic->name)) all.push_back({topic->name, Code::None, topic});
    co_return all;
}

// Returns a bit mask of the Kafka ACL operations that the user may run on the topic.
int32_t operations_on(const Exchange& exchange, std::string_view name) {
    using enum resp::CommandId;
    using kafka::AclOperation;
    const auto writes = [&](resp::CommandId command) {
        return exchange.allows(command, users::kWrite, name);
    };
    return bit_if(exchange.allows(TopicRead, users::kRead, name), AclOperation::Read) |
           bit_if(writes(TopicAppend), AclOperation::Write) |
           bit_if(writes(TopicCreate), AclOperation::Create) |
           bit_if(writes(TopicDelete), AclOperation::Delete) |
           bit_if(writes(TopicAlter), AclOperation::Alter) |
           bit_if(writes(TopicAlter), AclOperation::AlterConfigs) |
           bit_if(exchange.sees(name), AclOperation::Describe) |
           bit_if(exchange.sees(name), AclOperation::DescribeConfigs);
}

int32_t operations_on_cluster(const Exchange& exchange) {
    using kafka::AclOperation;
    return bit_if(true, AclOperation::Describe) | bit_if(true, AclOperation::DescribeConfigs) |
           bit_if(exchange.allows(resp::CommandId::TopicAppend, users::kWrite, std::nullopt),
                  AclOperation::IdempotentWrite);
}

void write_brokers(Exchange& exchange, const std::vector<Broker>& brokers) {
    kafka::Writer& out = exchange.out;
    out.count(brokers.size());
    for (const Broker& broker : brokers) {
        out.i32(broker.id).text(broker.address.host).i32(broker.address.port);
        if (exchange.version >= 1) out.null_text();
    }
    if (exchange.version >= 2) out.text(exchange.parts.gateway.about.cluster);
    // This node names itself as the controller, because any node can serve those requests.
    if (exchange.version >= 1)
        out.i32(Brokers::serving(brokers, NodeId(exchange.parts.gateway.about.node)).id);
}

void write_topics(Exchange& exchange, const std::vector<Broker>& brokers,
                  const std::vector<Described>& all, bool shows_operations) {
    const edge::Topics& topics = edge::topics_of(exchange.parts.gateway);
    std::map<kv::Facet, int32_t> leaders;
    const auto leader_of = [&](kv::Facet group) {
        const auto [known, is_new] = leaders.try_emplace(group);
        if (is_new) known->second = Brokers::serving(brokers, topics.leader_of(group)).id;
        return known->second;
    };
    kafka::Writer& out = exchange.out.count(all.size());
    for (const Described& one : all) {
        const bool fits = out.size() < kMetadataBytesMax;
        const int32_t partitions = one.topic && fits ? one.topic->partitions : 0;
        out.code(fits ? one.code : Code::PolicyViolation).text(one.name);
        if (exchange.version >= 1) out.boolean(false);
        out.count(partitions);
        for (int32_t index = 0; index < partitions; ++index) {
            const int32_t leader = leader_of(one.topic->group_of(index));
            out.code(Code::None).i32(index).i32(leader);
            if (exchange.version >= 7) out.i32(-1);
            out.count(1).i32(leader).count(1).i32(leader);
            if (exchange.version >= 5) out.count(0);
        }
        if (exchange.version >= 8)
            out.i32(shows_operations ? operations_on(exchange, one.name)
                                     : kafka::kOperationsOmitted);
    }
}

}  // namespace

port::Task<> serve_metadata(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    auto names = in.nullable_array([&in] { return in.text(); });
    const bool may_create = exchange.version < 4 || in.boolean();
    // The client may ask which operations its user may run.
    const bool of_cluster = exchange.version >= 8 && in.boolean();
    const bool of_topics = exchange.version >= 8 && in.boolean();
    if (!in.ok()) co_return;
    std::vector<Described> all;
    if (!names || (names->empty() && exchange.version == 0))
        all = co_await describe_all(exchange);
    else
        all = co_await describe_named(exchange, std::move(*names),
                                      may_create && exchange.parts.options.create_topics == "yes");
    // Clients forget unlisted brokers, so a node that is cut off lists those it cannot reach.
    std::vector<Broker> brokers;
    if (std::ranges::any_of(all, &Described::is_doubtful))
        brokers = exchange.parts.brokers.beyond_reach();
    std::vector<Broker> named = brokers;
    if (brokers.empty()) {
        named = brokers = co_await exchange.parts.brokers.list();
        std::ranges::copy(exchange.parts.brokers.just_lost(), std::back_inserter(named));
    }
    if (exchange.version >= 3) exchange.out.i32(0);
    write_brokers(exchange, named);
    write_topics(exchange, brokers, all, of_topics);
    if (exchange.version >= 8)
        exchange.out.i32(of_cluster ? operations_on_cluster(exchange) : kafka::kOperationsOmitted);
}

}  // namespace asterias::edge_kafka
