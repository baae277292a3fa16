// DescribeGroups, ListGroups and DeleteGroups.
#include "base/ascii.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/descriptions.h"
#include "edge/kafka/handlers.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {

// Returns a bit mask of the Kafka ACL operations that the user may run on the group.
int32_t operations_on_group(const Exchange& exchange, std::string_view name) {
    using enum resp::CommandId;
    using kafka::AclOperation;
    return bit_if(exchange.allows(TopicCommit, users::kRead, name), AclOperation::Read) |
           bit_if(exchange.allows(TopicForget, users::kWrite, name), AclOperation::Delete) |
           bit_if(exchange.allows(TopicGroups, users::kRead, name), AclOperation::Describe);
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

// Clients ask every broker and merge the answers, so only the coordinator lists the groups.
port::Task<Coded<std::vector<consumer::GroupView>>> visible_groups(Exchange& exchange) {
    std::vector<consumer::GroupView> visible;
    if (!exchange.permits(resp::CommandId::TopicGroups, users::kRead, std::nullopt))
        co_return std::unexpected(Code::ClusterAuthorizationFailed);
    const auto coordinator = co_await find_coordinator(exchange);
    if (!coordinator) co_return std::unexpected(coordinator.error());
    consumer::List list;
    for (bool has_more = coordinator->id == exchange.parts.brokers.own_id(); has_more;) {
        auto page = co_await consult(exchange, list);
        if (!page) co_return std::unexpected(page.error());
        for (consumer::GroupView& group : page->groups)
            if (exchange.sees(group.name)) visible.push_back(std::move(group));
        const size_t bytes_of_group = sizeof(consumer::GroupView) + consumer::kNameBytesMax;
        has_more = page->has_more && exchange.may_hold(visible.size() * bytes_of_group);
        list.after = page->last;
    }
    co_return visible;
}

// Returns true for a cluster-wide error. The request's remaining groups then fail without waiting.
bool is_of_cluster(Code code) {
    return code == Code::CoordinatorNotAvailable || code == Code::UnknownServerError;
}

}  // namespace

port::Task<kafka::describe_groups::Response> serve_describe_groups(
    Exchange& exchange, kafka::describe_groups::Request request) {
    kafka::describe_groups::Response response;
    Coded<consumer::GroupView> found;
    for (const std::string& name : request.groups) {
        if (exchange.line->is_gone || is_of_cluster(code_in(found))) {
            found = std::unexpected(Code::CoordinatorNotAvailable);
        } else if (!exchange.permits(resp::CommandId::TopicGroups, users::kRead, name)) {
            found = std::unexpected(Code::GroupAuthorizationFailed);
        } else if (exchange.held_bytes() > kRequestBytesMax) {
            found = std::unexpected(Code::MessageTooLarge);
        } else {
            consumer::Describe describe{name};
            found = co_await consult(exchange, std::move(describe));
            if (found && has_epochs(found->phase)) found = co_await view_as_classic(exchange, name);
        }
        auto& group = response.groups.emplace_back(describe_group(exchange, name, found));
        if (!exchange.may_add(sizeof group)) break;
        if (request.shows_operations) group.operations = operations_on_group(exchange, name);
    }
    co_return response;
}

port::Task<kafka::list_groups::Response> serve_list_groups(Exchange& exchange,
                                                           kafka::list_groups::Request request) {
    using kafka::list_groups::Response;
    const auto groups = co_await visible_groups(exchange);
    if (!groups) co_return Response{.code = groups.error()};
    Response response;
    for (const consumer::GroupView& group : *groups) {
        const std::string state(consumer::kPhaseNames[std::to_underlying(group.phase)]);
        const std::string type = has_epochs(group.phase) ? "consumer" : "classic";
        if (passes(request.states, state) && passes(request.types, type))
            response.groups.push_back({group.name, group.protocol_type, state, type});
    }
    co_return response;
}

port::Task<kafka::delete_groups::Response> serve_delete_groups(
    Exchange& exchange, kafka::delete_groups::Request request) {
    kafka::delete_groups::Response response;
    Code code = Code::None;
    for (const std::string& name : request.groups) {
        if (exchange.line->is_gone || is_of_cluster(code) || code == Code::RequestTimedOut) {
            code = Code::CoordinatorNotAvailable;
        } else if (!exchange.permits(resp::CommandId::TopicForget, users::kWrite, name)) {
            code = Code::GroupAuthorizationFailed;
        } else {
            kv::Command command = consumer::command_of(consumer::Delete{name});
            const kv::Reply reply = co_await exchange.run(std::move(command));
            code = code_in(coded_result<consumer::Delete>(exchange, reply));
            if (consumer::refusal_in(reply) == consumer::Refusal::HasMembers)
                code = Code::NonEmptyGroup;
            if (errors::is(reply, errors::Unknown)) code = Code::RequestTimedOut;
        }
        response.groups.push_back({name, code});
    }
    co_return response;
}

}  // namespace asterias::edge_kafka
