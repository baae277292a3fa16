#include "edge/kafka/cluster/listing.h"

#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

// Returns false if time has run out. The references must outlive the task.
port::Task<bool> change_round(Exchange& exchange, std::vector<TopicChange*> open,
                              edge::Topics::Mode mode, Code invalid) {
    for (const Instant deadline = exchange.now() + exchange.timeout;;) {
        std::vector<edge::Topics::Order> orders;
        orders.reserve(open.size());
        for (const TopicChange* one : open)
            orders.push_back(one->order);
        const auto outcomes = co_await ask_topics<edge::Topics::Outcomes>(
            exchange.parts,
            [&](auto& topics, auto done) { topics.change(orders, mode, std::move(done)); },
            deadline - exchange.now());
        bool is_late = false;
        for (size_t next = 0; TopicChange * one : std::exchange(open, {})) {
            const Result<edge::TopicPtr> outcome =
                outcomes ? (*outcomes)[next++] : std::unexpected(outcomes.error());
            one->topic = outcome.value_or(nullptr);
            one->fault = outcome ? Fault() : fault_of(outcome.error(), invalid);
            if (outcome) continue;
            exchange.parts.gateway.recorder.count_refusal(outcome.error().context);
            is_late |= outcome.error().code == Errc::Timeout;
            if (is_passing(outcome.error())) open.push_back(one);
        }
        if (open.empty()) co_return !is_late;
        if (!co_await pause_for_retry(exchange, deadline)) co_return false;
    }
}

}  // namespace

bool is_passing(const Error& error) {
    return errors::is(error.context, errors::TryAgain, errors::ClusterDown, errors::Loading);
}

port::Task<bool> pause_for_retry(Exchange& exchange, Instant deadline) {
    constexpr Duration kPause = milliseconds(100);
    Wait wait = exchange.new_wait();
    if (exchange.now() + 2 * kPause > deadline || !exchange.parts.brokers.beyond_reach().empty())
        co_return false;
    co_await wait.until(exchange.now() + kPause);
    co_return !wait.has_ended();
}

port::Task<> change_topics(Exchange& exchange, std::vector<TopicChange>& changes,
                           bool only_validates, Code invalid) {
    std::vector<TopicChange*> round;
    bool has_time = true;
    for (TopicChange& one : changes) {
        if (!one.fault) {
            one.fault = {Code::RequestTimedOut, "nothing was done, since earlier topics timed out"};
            if (has_time) round.push_back(&one);
        }
        if (round.empty()) continue;
        if (round.size() == edge::Topics::kOrdersOfRound || &one == &changes.back())
            has_time = co_await change_round(exchange, std::exchange(round, {}),
                                             mode_of(only_validates), invalid);
    }
}

Fault fault_of(const Error& error, Code invalid) {
    const std::string& text = error.context;
    const auto with = [&text](Code code) { return Fault{code, text.substr(text.find(' ') + 1)}; };
    switch (error.code) {
        case Errc::InvalidArgument:
            return with(invalid);
        case Errc::Unsupported:
            return with(Code::InvalidConfig);
        case Errc::Conflict:  // only an edit of CreatePartitions returns it
            return with(Code::InvalidReplicaAssignment);
        case Errc::AlreadyExists:
            return with(Code::TopicAlreadyExists);
        case Errc::NotFound:
            return with(Code::UnknownTopicOrPartition);
        case Errc::Limit:
            return with(Code::PolicyViolation);
        default:
            return with(errors::is(text, errors::Err, errors::OutOfMemory)
                            ? Code::UnknownServerError
                            : Code::RequestTimedOut);
    }
}

Fault check_change(Exchange& exchange, Action action, const std::string& name) {
    if (const auto valid = topic::check_name(name); !valid)
        return {Code::InvalidTopic, valid.error().context};
    if (exchange.permits(action, name)) return {};
    return {Code::TopicAuthorizationFailed, "this user has no permission to run " +
                                                std::string(rights::command_for(action)) + " on '" +
                                                name + "'"};
}

port::Task<Placement> Placement::of(Exchange& exchange, std::vector<edge::TopicPtr> topics) {
    KafkaParts& parts = exchange.parts;
    const auto is_surveyed = [&parts](const edge::TopicPtr& topic) {
        return std::ranges::all_of(topic->groups(), [&parts](const auto& group) {
            return parts.brokers.survey().groups.contains(group.first);
        });
    };
    const bool is_urgent = !std::ranges::all_of(topics, is_surveyed);
    std::vector<Broker> all = co_await parts.brokers.list(is_urgent);
    co_return Placement(parts, parts.brokers.shown_to(exchange.line->peer, std::move(all)));
}

const Placement::PartitionPlacement& Placement::of(const topic::Topic& topic, int32_t index) {
    const kv::Facet group = topic.group_of(index);
    const auto [known, is_new] = places_.try_emplace(group);
    PartitionPlacement& place = known->second;
    if (!is_new) return place;
    place.leader = Brokers::serving(brokers, edge::topics_of(parts_.gateway).leader_of(group)).id;
    const auto& groups = parts_.brokers.survey().groups;
    const auto surveyed = groups.find(group);
    Replicas& replicas = place.replicas;
    replicas = surveyed == groups.end() ? Replicas{.all = {place.leader}, .in_sync = {place.leader}}
                                        : surveyed->second;
    for (std::vector<int32_t>* nodes : {&replicas.all, &replicas.in_sync})
        std::ranges::sort(*nodes, {},
                          [&](int32_t node) { return node == place.leader ? -1 : node; });
    for (const int32_t node : unreachable_)
        if (node != place.leader && std::ranges::count(replicas.all, node) > 0) {
            place.offline.push_back(node);
            std::erase(replicas.in_sync, node);
        }
    return place;
}

int32_t Placement::controller() const {
    return Brokers::serving(brokers, NodeId(parts_.gateway.about.node)).id;
}

}  // namespace asterias::edge_kafka
