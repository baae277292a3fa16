// DescribeGroups, ListGroups, DeleteGroups and OffsetDelete.
#include "base/ascii.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/descriptions.h"
#include "edge/kafka/handlers.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {

// Returns a bit mask of the Kafka ACL operations that the user may run on the group.
int32_t operations_on_group(const Exchange& exchange, std::string_view name) {
    return exchange.subject().operations_on(users::Resource::Group, name);
}

namespace {

kafka::describe_groups::Group describe_group(Exchange& exchange, const std::string& name,
                                             const Coded<consumer::GroupView>& found) {
    // Kafka reports a group that does not exist with the state "Dead", and from version 6 on also
    // with an error.
    if (code_in(found) == Code::GroupIdNotFound || code_in(found) == Code::InvalidGroupId) {
        if (exchange.version < 6) return {.name = name, .state = "Dead"};
        return {Code::GroupIdNotFound, "there is no such group", name, "Dead"};
    }
    if (!found) return {.code = found.error(), .name = name};
    const bool is_stable = found->phase == consumer::Phase::Stable;
    kafka::describe_groups::Group group{
        .name = name,
        .state = std::string(consumer::kPhaseNames[std::to_underlying(found->phase)]),
        .protocol_type = found->protocol_type,
        .protocol = is_stable ? found->protocol : ""};
    for (const consumer::MemberView& member : found->members) {
        group.members.push_back({member.id, member.instance, member.client, member.host,
                                 is_stable ? member.metadata : Bytes(), member.assignment});
        exchange.may_add(sizeof member + member.metadata.size() + member.assignment.size());
    }
    return group;
}

// An empty filter lets everything pass.
bool passes(const std::vector<std::string>& filter, std::string_view value) {
    return filter.empty() || std::ranges::any_of(filter, [value](const std::string& wanted) {
               return lower_case(wanted) == lower_case(value);
           });
}

// `group` comes with its name. The references must outlive the task.
port::Task<bool> describe_named_group(Exchange& exchange, kafka::describe_groups::Group& group,
                                      bool shows_operations) {
    const consumer::Describe describe{group.name};
    Coded<consumer::GroupView> found;
    if (!exchange.permits(Action::DescribeGroup, describe.group))
        found = std::unexpected(Code::GroupAuthorizationFailed);
    else if (exchange.held_bytes() > kRequestBytesMax)
        found = std::unexpected(Code::MessageTooLarge);
    else
        found = co_await consult(exchange, describe);
    if (found && has_epochs(found->phase))
        found = co_await view_as_classic(exchange, describe.group);
    group = describe_group(exchange, describe.group, found);
    if (shows_operations) group.operations = operations_on_group(exchange, describe.group);
    co_return !is_of_cluster(group.code);
}

// The exchange must outlive the task.
port::Task<Code> delete_group(Exchange& exchange, consumer::Delete request) {
    if (!exchange.permits(Action::DeleteGroup, request.group))
        co_return Code::GroupAuthorizationFailed;
    for (;;) {
        const kv::Reply reply = co_await run_call(exchange, request);
        const auto progress = coded_result<consumer::Delete>(exchange, reply);
        if (progress && progress->has_more) continue;
        if (errors::is(reply, errors::Unknown)) co_return Code::RequestTimedOut;
        co_return code_in(progress) == Code::UnknownMemberId ? Code::NonEmptyGroup
                                                             : code_in(progress);
    }
}

// The references must outlive the task.
port::Task<bool> delete_named_group(Exchange& exchange, kafka::delete_groups::Group& group) {
    consumer::Delete request{group.name};
    group.code = co_await delete_group(exchange, std::move(request));
    co_return !is_of_cluster(group.code);
}

// Writes the outcomes into `topics`, or returns an error of the whole request. The references must
// outlive the task.
port::Task<Code> delete_offsets(Exchange& exchange, std::string group,
                                std::vector<kafka::TopicCodes>& topics) {
    if (!exchange.permits(Action::DeleteGroup, group)) co_return Code::GroupAuthorizationFailed;
    const auto known = co_await learn_topics(exchange, names_in(topics));
    if (!known) co_return known.error();
    std::vector<std::pair<const std::string*, kafka::PartitionCode*>> accepted;
    for (auto& [name, id, items] : topics) {
        const bool may_read = exchange.permits(Action::CommitOffsetsOfTopic, name);
        for (kafka::PartitionCode& item : items)
            if (!may_read)
                item.code = Code::TopicAuthorizationFailed;
            else if (!known->at(name).has(item.index))
                item.code = Code::UnknownTopicOrPartition;
            else
                accepted.emplace_back(&name, &item);
    }
    const size_t step =
        std::clamp<size_t>(consumer::kPageBytes / (group.size() + 1), 1, consumer::kPageItems);
    for (size_t from = 0; from == 0 || from < accepted.size(); from += step) {
        const auto part = std::span(accepted).subspan(from, std::min(step, accepted.size() - from));
        consumer::DeleteOffsets call{group};
        for (const auto& [name, item] : part)
            call.partitions.push_back({*name, item->index});
        const auto spared = co_await consult(exchange, std::move(call));
        // The group has ended with its last offset.
        if (from > 0 && code_in(spared) == Code::GroupIdNotFound) break;
        if (!spared)
            co_return spared.error() == Code::UnknownMemberId ? Code::NonEmptyGroup
                                                              : spared.error();
        for (size_t i = 0; i < part.size(); ++i)
            if (spared->is_subscribed.at(i)) part[i].second->code = Code::GroupSubscribedToTopic;
    }
    co_return Code::None;
}

}  // namespace

port::Task<kafka::describe_groups::Response> serve_describe_groups(
    Exchange& exchange, kafka::describe_groups::Request request) {
    kafka::describe_groups::Response response;
    if (!exchange.may_add(request.groups.size() * sizeof response.groups[0])) co_return response;
    for (std::string& name : request.groups)
        response.groups.push_back({.code = Code::CoordinatorNotAvailable, .name = std::move(name)});
    const auto describe = [&](size_t i) {
        return describe_named_group(exchange, response.groups[i], request.shows_operations);
    };
    co_await serve_together(exchange, response.groups.size(), describe);
    co_return response;
}

port::Task<kafka::list_groups::Response> serve_list_groups(Exchange& exchange,
                                                           kafka::list_groups::Request request) {
    using kafka::list_groups::Response;
    const bool sees_all = exchange.allows(Action::ListAllNames);
    const auto lists = co_await is_coordinator(exchange);
    if (!lists) co_return Response{.code = lists.error()};
    Response response;
    consumer::List list;
    for (bool has_more = *lists; has_more && exchange.has_response;) {
        auto page = co_await consult(exchange, list);
        if (!page) co_return Response{.code = page.error()};
        for (consumer::GroupView& group : page->groups) {
            const std::string state(consumer::kPhaseNames[std::to_underlying(group.phase)]);
            const std::string type = has_epochs(group.phase) ? "consumer" : "classic";
            if ((sees_all || exchange.allows(Action::DescribeGroup, group.name)) &&
                passes(request.states, state) && passes(request.types, type) &&
                exchange.may_add(sizeof response.groups[0] + group.name.size()))
                response.groups.push_back(
                    {std::move(group.name), std::move(group.protocol_type), state, type});
        }
        has_more = page->has_more;
        list.after = page->last;
    }
    co_return response;
}

port::Task<kafka::delete_groups::Response> serve_delete_groups(
    Exchange& exchange, kafka::delete_groups::Request request) {
    kafka::delete_groups::Response response;
    for (std::string& name : request.groups)
        response.groups.push_back({std::move(name), Code::CoordinatorNotAvailable});
    const auto remove = [&](size_t i) { return delete_named_group(exchange, response.groups[i]); };
    co_await serve_together(exchange, response.groups.size(), remove);
    co_return response;
}

port::Task<kafka::offset_delete::Response> serve_offset_delete(
    Exchange& exchange, kafka::offset_delete::Request request) {
    kafka::offset_delete::Response response{.topics = codes_for(request.topics)};
    response.code = co_await delete_offsets(exchange, std::move(request.group), response.topics);
    if (response.code != Code::None) response.topics.clear();
    co_return response;
}

}  // namespace asterias::edge_kafka
