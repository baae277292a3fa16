// FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/handlers.h"

namespace asterias::edge_kafka {
namespace {

constexpr int8_t kKeyOfGroup = 0, kKeyOfTransaction = 1;
constexpr Duration kAskAgain = milliseconds(100);

// Waits for a group's notification, and renews the session of a member that cannot send heartbeats.
class MemberWait {
public:
    MemberWait(Exchange& exchange, std::string_view group)
        : exchange_(exchange), wait_(exchange.new_wait()), answered_(exchange.now()) {
        wait_.listen(kv::Facet::Consumers, Bytes::copy(consumer::notification_key_of(group)));
    }

    // Asks until the answer is no longer to wait. It outlasts a change of leader, because a client
    // that does not know its ID yet would come back as another member.
    template <typename Request>
    port::Task<Coded<typename Request::Result>> settle(Request request, int32_t session_ms) {
        for (;;) {
            std::vector<kv::Command> commands{consumer::command_of(request),
                                              consumer::renewal_of(request.sender)};
            const auto replies = co_await exchange_.run_all(std::move(commands));
            auto result = coded_result<Request>(exchange_, replies[0]);
            const bool is_unanswered = code_in(result) == Code::CoordinatorNotAvailable;
            if (!is_unanswered) answered_ = exchange_.now();
            if (is_unanswered ? exchange_.now() - answered_ > milliseconds(session_ms)
                              : !result || !result->must_wait)
                co_return result;
            if constexpr (requires { result->session_ms; })
                if (result) session_ms = result->session_ms;
            const Duration pause = is_unanswered ? kAskAgain : milliseconds(session_ms / 4);
            co_await wait_.until(exchange_.now() + pause);
            if (wait_.has_ended()) co_return std::unexpected(Code::NotCoordinator);
        }
    }

private:
    Exchange& exchange_;
    Wait wait_;
    Instant answered_;
};

consumer::Join join_of(const Exchange& exchange, kafka::join_group::Request request) {
    const std::string& address = exchange.line->peer.address;
    consumer::Join join{
        .sender = {request.group, request.member, request.instance},
        .client = exchange.header.client_id.str(),
        .host = "/" + address.substr(0, address.rfind(':')),
        .session_ms = request.session_ms,
        .rebalance_ms = exchange.version >= 1 ? request.rebalance_ms : request.session_ms,
        .protocol_type = request.protocol_type,
        .can_repeat = exchange.version >= 4};
    for (auto& [name, metadata] : request.protocols)
        join.protocols.push_back({std::move(name), std::move(metadata)});
    return join;
}

// `join` receives the ID of the member. `skips_assignment` is set if the member is the static
// leader of a stable group, and its client knows that it must not assign then. The references
// outlive the task.
port::Task<Coded<consumer::Generation>> join_group(Exchange& exchange, consumer::Join& join,
                                                   bool& skips_assignment) {
    if (!may_use_group(exchange, join.sender.group))
        co_return std::unexpected(Code::GroupAuthorizationFailed);
    if (milliseconds(join.session_ms) > exchange.parts.options.session_timeout_max)
        co_return std::unexpected(refuse_by_setting(exchange, Code::InvalidSessionTimeout,
                                                    "the session timeout",
                                                    "kafka-session-timeout-max"));
    size_t bytes = 0;
    for (const consumer::Protocol& protocol : join.protocols)
        bytes += protocol.name.size() + protocol.metadata.size();
    if (bytes > consumer::kGroupBytesMax) co_return std::unexpected(Code::GroupMaxSizeReached);
    MemberWait wait(exchange, join.sender.group);
    for (;;) {
        const auto admission = co_await consult(exchange, join);
        if (!admission) co_return std::unexpected(admission.error());
        join.sender.member = admission->member;
        if (admission->must_repeat) co_return std::unexpected(Code::MemberIdRequired);
        const consumer::AwaitJoin question{join.sender};
        auto generation = co_await wait.settle(question, join.session_ms);
        const bool must_not_assign = generation && !admission->shown_leader.empty();
        skips_assignment = must_not_assign && exchange.version >= 9;
        if (must_not_assign && !skips_assignment) {
            generation->leader = admission->shown_leader;
            generation->members.clear();
        }
        if (code_in(generation) != Code::RebalanceInProgress || exchange.line->is_gone)
            co_return generation;
    }
}

port::Task<Coded<consumer::Assignment>> sync_group(Exchange& exchange, consumer::Assign assign) {
    if (!may_use_group(exchange, assign.sender.group))
        co_return std::unexpected(Code::GroupAuthorizationFailed);
    MemberWait wait(exchange, assign.sender.group);
    const consumer::AwaitAssignment question{assign.sender};
    // Only the store can tell a follower from a leader that has nothing to share.
    if (assign.shares.empty()) {
        const auto first = co_await consult(exchange, question);
        if (!first) co_return first;
        if (!first->is_leader) co_return co_await wait.settle(question, first->session_ms);
    }
    const auto assigned = co_await consult(exchange, std::move(assign));
    if (!assigned) co_return std::unexpected(assigned.error());
    co_return co_await wait.settle(question, consumer::kSessionMsMin);
}

port::Task<Code> beat(Exchange& exchange, consumer::Heartbeat heartbeat) {
    if (!may_use_group(exchange, heartbeat.sender.group)) co_return Code::GroupAuthorizationFailed;
    std::vector<kv::Command> commands{consumer::command_of(heartbeat),
                                      consumer::renewal_of(heartbeat.sender)};
    const auto replies = co_await exchange.run_all(std::move(commands));
    const Code code = code_in(coded_result<consumer::Heartbeat>(exchange, replies[0]));
    if (code != Code::None) co_return code;
    if (replies[1].kind == kv::Reply::Kind::Error) co_return coordinator_code(exchange, replies[1]);
    co_return replies[1].kind == kv::Reply::Kind::Nil ? Code::UnknownMemberId : Code::None;
}

// An error that does not concern the member alone goes to `whole`. References outlive the task.
port::Task<bool> remove_member(Exchange& exchange, const std::string& group,
                               kafka::leave_group::Member& member, Code& whole) {
    consumer::Leave leave{{group, member.id, member.instance}};
    member.code = code_in(co_await consult(exchange, std::move(leave)));
    const bool is_of_member =
        member.code == Code::UnknownMemberId || member.code == Code::FencedInstanceId;
    if (member.code != Code::None && !(exchange.version >= 3 && is_of_member)) whole = member.code;
    co_return whole == Code::None;
}

Fault check_key(Exchange& exchange, std::string_view key, int8_t kind) {
    if (kind != kKeyOfGroup && kind != kKeyOfTransaction)
        return {Code::InvalidRequest, "only groups and transactions have a coordinator"};
    if (key.size() > consumer::kNameBytesMax)
        return {kind == kKeyOfGroup ? Code::InvalidGroupId : Code::InvalidRequest,
                "a group or a transactional ID has at most 32767 bytes (consumer-name-bytes-max)"};
    if (kind == kKeyOfTransaction && !exchange.permits(Action::DescribeTransaction, key))
        return {Code::TransactionalIdAuthorizationFailed,
                "the user needs an ACL or a key pattern for the transactional ID"};
    if (kind == kKeyOfGroup && !exchange.permits(Action::FindGroup, key))
        return {Code::GroupAuthorizationFailed,
                "the user needs an ACL or a key pattern for the group"};
    return {};
}

}  // namespace

port::Task<kafka::find_coordinator::Response> serve_find_coordinator(
    Exchange& exchange, kafka::find_coordinator::Request request) {
    using kafka::find_coordinator::Response;
    if (exchange.version < 4) request.keys = {request.key};
    Response response;
    std::optional<Coded<Broker>> found;
    for (std::string& key : request.keys) {
        Fault fault = check_key(exchange, key, request.kind);
        if (!fault && !found) found = co_await find_coordinator(exchange);
        if (!fault && !*found)
            fault = {Code::CoordinatorNotAvailable,
                     "the keyspace @consumers does not answer; run asterias why"};
        const Broker broker = fault ? Broker() : **found;
        response.coordinators.push_back({std::move(key), broker.id, broker.address.host,
                                         fault ? -1 : broker.address.port, fault.code,
                                         fault.message});
        if (!exchange.may_add(sizeof response.coordinators[0] + fault.message.size())) break;
    }
    if (exchange.version >= 4) co_return response;
    const auto& only = response.coordinators.front();
    co_return Response{0, only.code, only.message, only.id, only.host, only.port};
}

port::Task<kafka::join_group::Response> serve_join_group(Exchange& exchange,
                                                         kafka::join_group::Request request) {
    using kafka::join_group::Response;
    consumer::Join join = join_of(exchange, std::move(request));
    bool skips_assignment = false;
    const auto joined = co_await join_group(exchange, join, skips_assignment);
    if (!joined) co_return Response{.code = joined.error(), .member = join.sender.member};
    Response response{.generation = joined->number,
                      .protocol_type = join.protocol_type,
                      .protocol = joined->protocol,
                      .leader = joined->leader,
                      .skips_assignment = skips_assignment,
                      .member = join.sender.member};
    for (const consumer::MemberView& member : joined->members)
        response.members.push_back({member.id, member.instance, member.metadata});
    co_return response;
}

port::Task<kafka::sync_group::Response> serve_sync_group(Exchange& exchange,
                                                         kafka::sync_group::Request request) {
    using kafka::sync_group::Response;
    consumer::Assign assign{{request.group, request.member, request.instance, request.generation}};
    for (auto& [member, assignment] : request.shares)
        assign.shares.push_back({std::move(member), std::move(assignment)});
    const auto share = co_await sync_group(exchange, std::move(assign));
    if (!share) co_return Response{.code = share.error()};
    co_return Response{.protocol_type = request.protocol_type,
                       .protocol = request.protocol,
                       .assignment = share->bytes};
}

port::Task<kafka::heartbeat::Response> serve_heartbeat(Exchange& exchange,
                                                       kafka::heartbeat::Request request) {
    consumer::Heartbeat heartbeat{
        {request.group, request.member, request.instance, request.generation}};
    co_return kafka::heartbeat::Response{.code = co_await beat(exchange, std::move(heartbeat))};
}

port::Task<kafka::leave_group::Response> serve_leave_group(Exchange& exchange,
                                                           kafka::leave_group::Request request) {
    using kafka::leave_group::Response;
    if (!may_use_group(exchange, request.group))
        co_return Response{.code = Code::GroupAuthorizationFailed};
    if (exchange.version < 3) request.members = {{request.member}};
    Response response;
    for (const auto& member : request.members)
        response.members.push_back({member.id, member.instance, Code::CoordinatorNotAvailable});
    const auto remove = [&](size_t i) {
        return remove_member(exchange, request.group, response.members[i], response.code);
    };
    co_await serve_together(exchange, response.members.size(), remove);
    if (response.code != Code::None) response.members.clear();
    co_return response;
}

}  // namespace asterias::edge_kafka
