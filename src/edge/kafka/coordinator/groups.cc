// DescribeGroups, ListGroups and DeleteGroups.
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/handlers.h"
#include "proto/kafka/operations.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

// Returns a bit mask of the Kafka ACL operations that the user may run on the group.
int32_t operations_on_group(const Exchange& exchange, std::string_view name) {
    using enum resp::CommandId;
    using kafka::AclOperation;
    return bit_if(exchange.allows(TopicCommit, users::kRead, name), AclOperation::Read) |
           bit_if(exchange.allows(TopicForget, users::kWrite, name), AclOperation::Delete) |
           bit_if(exchange.allows(TopicGroups, users::kRead, name), AclOperation::Describe);
}

void write_group(Exchange& exchange, const Bytes& name, const Coded<consumer::GroupView>& found) {
    kafka::Writer& out = exchange.out;
    // Kafka reports a group that does not exist with the state "Dead".
    const bool is_dead =
        code_in(found) == Code::GroupIdNotFound || code_in(found) == Code::InvalidGroupId;
    const auto group = found.value_or(consumer::GroupView());
    out.code(is_dead ? Code::None : code_in(found)).text(name);
    out.text(found     ? consumer::kPhaseNames[std::to_underlying(group.phase)]
             : is_dead ? "Dead"
                       : "");
    const bool is_stable = group.phase == consumer::Phase::Stable;
    out.text(group.protocol_type).text(is_stable ? group.protocol : "").count(group.members.size());
    for (const consumer::MemberView& member : group.members) {
        out.text(member.id);
        if (exchange.version >= 4)
            member.instance.empty() ? out.null_text() : out.text(member.instance);
        out.text(member.client).text(member.host);
        out.bytes(is_stable ? member.metadata : Bytes()).bytes(member.assignment);
    }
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

port::Task<> serve_describe_groups(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Bytes> names = in.array([&in] { return in.text(); });
    const bool shows_operations = exchange.version >= 3 && in.boolean();
    if (!in.ok()) co_return;
    begin_response(exchange, 1).count(names.size());
    Coded<consumer::GroupView> found;
    for (const Bytes& name : names) {
        if (exchange.line->is_gone || is_of_cluster(code_in(found))) {
            found = std::unexpected(Code::CoordinatorNotAvailable);
        } else if (!exchange.permits(resp::CommandId::TopicGroups, users::kRead, name.view())) {
            found = std::unexpected(Code::GroupAuthorizationFailed);
        } else if (exchange.out.size() > kRequestBytesMax) {
            found = std::unexpected(Code::MessageTooLarge);
        } else {
            consumer::Describe describe{name.str()};
            found = co_await consult(exchange, std::move(describe));
        }
        write_group(exchange, name, found);
        if (!exchange.may_hold(exchange.out.size())) co_return;
        if (exchange.version < 3) continue;
        exchange.out.i32(shows_operations ? operations_on_group(exchange, name.view())
                                          : kafka::kOperationsOmitted);
    }
}

port::Task<> serve_list_groups(Exchange& exchange) {
    const auto groups = co_await visible_groups(exchange);
    kafka::Writer& out = begin_response(exchange, 1).code(code_in(groups));
    out.count(groups ? groups->size() : 0);
    if (!groups) co_return;
    for (const consumer::GroupView& group : *groups)
        out.text(group.name).text(group.protocol_type);
}

port::Task<> serve_delete_groups(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Bytes> names = in.array([&in] { return in.text(); });
    if (!in.ok()) co_return;
    begin_response(exchange).count(names.size());
    Code code = Code::None;
    for (const Bytes& name : names) {
        if (exchange.line->is_gone || is_of_cluster(code) || code == Code::RequestTimedOut) {
            code = Code::CoordinatorNotAvailable;
        } else if (!exchange.permits(resp::CommandId::TopicForget, users::kWrite, name.view())) {
            code = Code::GroupAuthorizationFailed;
        } else {
            kv::Command command = consumer::command_of(consumer::Delete{name.str()});
            const kv::Reply reply = co_await exchange.run(std::move(command));
            code = code_in(coded_result<consumer::Delete>(exchange, reply));
            if (consumer::refusal_in(reply) == consumer::Refusal::HasMembers)
                code = Code::NonEmptyGroup;
            if (errors::is(reply, errors::Unknown)) code = Code::RequestTimedOut;
        }
        exchange.out.text(name).code(code);
    }
}

}  // namespace asterias::edge_kafka
