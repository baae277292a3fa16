// ConsumerGroupHeartbeat, by which the members of the consumer protocol join, stay and leave.
#include "edge/kafka/cluster/topic_ids.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/handlers.h"
#include "edge/kafka/pacer.h"
#include "facet/consumer/epochs/calls.h"
#include "proto/regex/pattern.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

namespace epochs = consumer::epochs;
using BeatRequest = kafka::consumer_group_heartbeat::Request;
using BeatResponse = kafka::consumer_group_heartbeat::Response;

// An upgrade, a pattern and an assignment need one each. A concurrent join can cause another.
constexpr int kQuestionsMax = 4;

std::optional<epochs::Assignor> assignor_named(std::string_view name) {
    const auto* const found = std::ranges::find(epochs::kAssignorNames, name);
    if (found == std::end(epochs::kAssignorNames)) return std::nullopt;
    return static_cast<epochs::Assignor>(found - std::begin(epochs::kAssignorNames));
}

Fault check_heartbeat_form(const BeatRequest& request, int16_t version) {
    const int32_t epoch = request.member_epoch;
    if (request.group.empty()) return {Code::InvalidRequest, "the group ID is empty"};
    if (request.member.empty() && (version >= 1 || epoch != epochs::kJoinEpoch))
        return {Code::InvalidRequest, "the member ID is empty"};
    if (epoch < epochs::kPauseEpoch || (epoch == epochs::kPauseEpoch && request.instance.empty()))
        return {Code::InvalidRequest, "an epoch is at least -1, or -2 with an instance ID"};
    if (epoch == epochs::kJoinEpoch &&
        (request.rebalance_ms < 0 || (!request.topics && !request.pattern) || !request.owned ||
         !request.owned->empty()))
        return {Code::InvalidRequest,
                "a member joins with a rebalance timeout, a subscription and an empty list of "
                "partitions"};
    if (!request.assignor.empty() && !assignor_named(request.assignor))
        return {Code::UnsupportedAssignor, "the assignors are uniform and range"};
    return {};
}

Fault check_subscription(Exchange& exchange, const BeatRequest& request) {
    size_t bytes = request.pattern ? request.pattern->size() : 0;
    for (size_t i = 0; request.topics && i < request.topics->size(); ++i) {
        const std::string& name = (*request.topics)[i];
        bytes += name.size() + 1;
        if (!exchange.permits(Action::DescribeTopic, name))
            return {Code::TopicAuthorizationFailed, "the user may not see a subscribed topic"};
    }
    if (bytes > consumer::kGroupBytesMax)
        return {Code::GroupMaxSizeReached, "the subscription is too large (group-bytes-max)"};
    if (!request.pattern) return {};
    const auto pattern = regex::Pattern::compile(*request.pattern);
    if (pattern) return {};
    exchange.parts.gateway.recorder.count_refusal(pattern.error().context);
    return {Code::InvalidRegularExpression, pattern.error().context};
}

Fault check_heartbeat(Exchange& exchange, const BeatRequest& request) {
    if (!may_use_group(exchange, request.group)) return {Code::GroupAuthorizationFailed};
    if (Fault fault = check_heartbeat_form(request, exchange.version)) return fault;
    return request.member_epoch < 0 ? Fault() : check_subscription(exchange, request);
}

epochs::Beat beat_of(Exchange& exchange, BeatRequest request) {
    if (request.member.empty()) {
        port::Entropy& entropy = exchange.parts.gateway.shard.entropy();
        request.member = std::to_string(entropy.next());
        request.member += "-" + std::to_string(entropy.next());
    }
    const std::string& address = exchange.line->peer.address;
    epochs::Beat beat{
        .sender = {request.group, request.member, request.instance, request.member_epoch},
        .client = exchange.header.client_id.str(),
        .host = "/" + address.substr(0, address.rfind(':')),
        .user = exchange.line->user->name,
        .rack = std::move(request.rack),
        .rebalance_ms = request.rebalance_ms,
        .names = std::move(request.topics),
        .pattern = std::move(request.pattern),
        .assignor = assignor_named(request.assignor)};
    if (!request.owned) return beat;
    epochs::Partitions& owned = beat.owned.emplace();
    for (const auto& [id, indexes] : *request.owned)
        for (const int32_t index : indexes)
            if (owned.size() < consumer::kGroupPartitionsMax)
                owned.push_back({topic_id_in(id), index});
    return beat;
}

// Clients stop for good on an unexpected code, so an unexpected error is one that they retry.
Fault fault_of_beat(Exchange& exchange, const kv::Reply& reply) {
    if (errors::is(reply, errors::NotFinalized))
        return {Code::UnsupportedVersion,
                "group.protocol=consumer needs asterias upgrade finalize"};
    const Code code = coordinator_code(exchange, reply);
    return {code == Code::UnknownServerError ? Code::CoordinatorNotAvailable : code,
            std::string(errors::sentence(reply.text.view()))};
}

// Adds to `beat` what the coordinator has asked for. Returns false if the list of topics cannot be
// read. The references outlive the task.
port::Task<bool> answer_question(Exchange& exchange, const epochs::Pulse& pulse,
                                 epochs::Beat& beat) {
    if (pulse.wanted_topics) {
        KnownTopics wanted;
        for (const std::string& name : *pulse.wanted_topics)
            wanted[name];
        const auto known = co_await learn_topics(exchange, std::move(wanted));
        if (!known) co_return false;
        beat.topics = epochs::Topics();
        for (const auto& [name, topic] : *known)
            beat.topics->push_back({name, topic.id, topic.partitions});
        co_return true;
    }
    const auto all = co_await ask_topics<std::vector<edge::TopicPtr>>(
        exchange.parts, [](edge::Topics& list, auto done) { list.list(std::move(done)); });
    const auto pattern = regex::Pattern::compile(pulse.wanted_pattern);
    if (!all || !pattern) co_return false;
    epochs::Names matches;
    for (Pacer pacer(exchange.parts.gateway.shard); const edge::TopicPtr& topic : *all) {
        if (pacer.is_due()) co_await pacer.pause();
        if (exchange.line->is_gone) co_return false;
        if (exchange.sees(topic->name) && pattern->matches(topic->name))
            matches.push_back(topic->name);
    }
    beat.matches = std::move(matches);
    co_return true;
}

// If the topics are not available, the member goes on with the group's present assignment.
// The references outlive the task.
port::Task<std::expected<epochs::Pulse, Fault>> take_pulse(Exchange& exchange, epochs::Beat& beat) {
    const bool joins = beat.sender.generation == epochs::kJoinEpoch;
    for (int questions = 0;; ++questions) {
        port::Task<kv::Reply> running =
            joins ? run_call(exchange, beat) : exchange.run(consumer::command_of(beat));
        const kv::Reply reply = co_await std::move(running);
        auto pulse = consumer::result_of<epochs::Beat>(reply);
        if (!pulse) {
            Fault fault = fault_of_beat(exchange, reply);
            if (pulse.error() != consumer::Refusal::TooManyPartitions || joins)
                co_return std::unexpected(std::move(fault));
        } else if (!pulse->is_question()) {
            co_return std::move(*pulse);
        } else if (!beat.list_version) {
            co_return std::unexpected(
                Fault{Code::CoordinatorLoadInProgress, "the list of topics is not available"});
        } else if (questions < kQuestionsMax) {
            if (co_await answer_question(exchange, *pulse, beat)) continue;
        }
        beat.list_version.reset();
        beat.topics.reset();
    }
}

// The session is renewed first, so it survives a keyspace @topics that is slow to answer.
// The references outlive the task.
port::Task<std::expected<epochs::Pulse, Fault>> beat_with_session(Exchange& exchange,
                                                                  epochs::Beat& beat) {
    const int32_t epoch = beat.sender.generation;
    if (epoch < 0) co_return co_await take_pulse(exchange, beat);
    std::vector<kv::Command> commands{topic::command_of(topic::List{.count = 0})};
    if (epoch > 0) commands.push_back(consumer::renewal_of(beat.sender));
    const auto replies = co_await exchange.run_all(std::move(commands));
    if (const auto list = kv::answer_in<topic::Listing>(replies[0]))
        beat.list_version = list->version;
    if (epoch > 0 && replies[1].kind == kv::Reply::Kind::Error)
        co_return std::unexpected(fault_of_beat(exchange, replies[1]));
    auto pulse = co_await take_pulse(exchange, beat);
    if (pulse && epoch > 0 && replies[1].kind == kv::Reply::Kind::Nil)
        co_return std::unexpected(Fault{Code::UnknownMemberId, "the session has ended"});
    co_return pulse;
}

}  // namespace

port::Task<BeatResponse> serve_consumer_group_heartbeat(Exchange& exchange, BeatRequest request) {
    if (const Fault fault = check_heartbeat(exchange, request))
        co_return BeatResponse{.code = fault.code, .message = fault.message};
    epochs::Beat beat = beat_of(exchange, std::move(request));
    const auto pulse = co_await beat_with_session(exchange, beat);
    if (!pulse)
        co_return BeatResponse{.code = pulse.error().code, .message = pulse.error().message};
    BeatResponse response{.member = beat.sender.member,
                          .member_epoch = pulse->epoch,
                          .heartbeat_ms = pulse->heartbeat_ms};
    if (!pulse->assignment) co_return response;
    std::vector<kafka::IdPartitions>& topics = response.assignment.emplace().topics;
    for (const auto& [topic_id, index] : *pulse->assignment) {
        if (topics.empty() || topics.back().id != uuid_of(topic_id))
            topics.push_back({uuid_of(topic_id)});
        topics.back().partitions.push_back(index);
    }
    co_return response;
}

}  // namespace asterias::edge_kafka
