// FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/handlers.h"

namespace asterias::edge_kafka {
namespace {

constexpr int8_t kKeyOfGroup = 0, kKeyOfTransaction = 1;
constexpr Duration kAskAgain = milliseconds(100);

// Waits for the bell of a group, and renews the session of a member that cannot send heartbeats.
class MemberWait {
public:
    MemberWait(Exchange& exchange, std::string_view group)
        : exchange_(exchange), wait_(exchange.new_wait()), answered_(exchange.now()) {
        wait_.listen(kv::Facet::Consumers, Bytes::copy(consumer::bell_of(group)));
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

consumer::Join read_join(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    consumer::Join join{.sender = {in.text().str()}, .client = exchange.header.client_id.str()};
    const std::string& address = exchange.line->peer.address;
    join.host = "/" + address.substr(0, address.rfind(':'));
    join.session_ms = in.i32();
    join.rebalance_ms = exchange.version >= 1 ? in.i32() : join.session_ms;
    join.sender.member = in.text().str();
    if (exchange.version >= 5) join.sender.instance = in.text().str();
    join.protocol_type = in.text().str();
    join.protocols = in.array([&in] { return consumer::Protocol{in.text().str(), in.bytes()}; });
    join.can_repeat = exchange.version >= 4;
    return join;
}

// `join` outlives the task, and receives the ID of the member.
port::Task<Coded<consumer::Generation>> join_group(Exchange& exchange, consumer::Join& join) {
    if (!may_use_group(exchange, join.sender.group))
        co_return std::unexpected(Code::GroupAuthorizationFailed);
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
        if (generation && !admission->shown_leader.empty()) {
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

Fault check_key(Exchange& exchange, std::string_view key, int8_t kind) {
    if (kind != kKeyOfGroup && kind != kKeyOfTransaction)
        return {Code::InvalidRequest, "only groups and transactions have a coordinator"};
    if (key.size() > consumer::kNameBytesMax)
        return {kind == kKeyOfGroup ? Code::InvalidGroupId : Code::InvalidRequest,
                "a group or a transactional ID has at most 255 bytes (consumer-name-bytes-max)"};
    if (kind == kKeyOfTransaction && !may_use_transactions(exchange, key))
        return {Code::TransactionalIdAuthorizationFailed,
                "the user needs the right to write a key with the name of the transactional ID"};
    if (kind == kKeyOfGroup && !exchange.sees(key) && !may_use_group(exchange, key))
        return {Code::GroupAuthorizationFailed,
                "the user needs the right to read a key with the name of the group"};
    return {};
}

}  // namespace

port::Task<> serve_find_coordinator(Exchange& exchange) {
    const Bytes key = exchange.in.text();
    const int8_t kind = exchange.version >= 1 ? exchange.in.i8() : kKeyOfGroup;
    if (!exchange.in.ok()) co_return;
    Fault fault = check_key(exchange, key.view(), kind);
    Broker broker;
    if (!fault) {
        const auto found = co_await find_coordinator(exchange);
        if (found)
            broker = *found;
        else
            fault = {Code::CoordinatorNotAvailable,
                     "the keyspace @consumers does not answer; run asterias why"};
    }
    begin_response(exchange, 1).fault(fault, exchange.version >= 1);
    exchange.out.i32(broker.id).text(broker.address.host).i32(fault ? -1 : broker.address.port);
}

port::Task<> serve_join_group(Exchange& exchange) {
    consumer::Join join = read_join(exchange);
    if (!exchange.in.ok()) co_return;
    const auto joined = co_await join_group(exchange, join);
    const auto generation = joined.value_or(consumer::Generation{.number = -1});
    kafka::Writer& out = begin_response(exchange, 2).code(code_in(joined));
    out.i32(generation.number).text(generation.protocol).text(generation.leader);
    out.text(join.sender.member).count(generation.members.size());
    for (const consumer::MemberView& member : generation.members) {
        out.text(member.id);
        if (exchange.version >= 5)
            member.instance.empty() ? out.null_text() : out.text(member.instance);
        out.bytes(member.metadata);
    }
}

port::Task<> serve_sync_group(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    consumer::Assign assign{read_sender(in, exchange.version >= 3)};
    assign.shares = in.array([&in] { return consumer::Share{in.text().str(), in.bytes()}; });
    if (!in.ok()) co_return;
    const auto share = co_await sync_group(exchange, std::move(assign));
    begin_response(exchange, 1).code(code_in(share)).bytes(share ? share->bytes : Bytes());
}

port::Task<> serve_heartbeat(Exchange& exchange) {
    consumer::Heartbeat heartbeat{read_sender(exchange.in, exchange.version >= 3)};
    if (!exchange.in.ok()) co_return;
    const Code code = co_await beat(exchange, std::move(heartbeat));
    begin_response(exchange, 1).code(code);
}

port::Task<> serve_leave_group(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::string group = in.text().str();
    const bool is_list = exchange.version >= 3;
    using Named = std::pair<Bytes, std::optional<Bytes>>;
    const std::vector<Named> named =
        is_list ? in.array([&in] { return Named{in.text(), in.nullable_text()}; })
                : std::vector{Named{in.text(), std::nullopt}};
    if (!in.ok()) co_return;
    Code whole = !may_use_group(exchange, group)                ? Code::GroupAuthorizationFailed
                 : named.size() > consumer::kConsumerMembersMax ? Code::InvalidRequest
                                                                : Code::None;
    std::vector<Code> codes;
    while (whole == Code::None && codes.size() < named.size()) {
        const auto& [member, instance] = named[codes.size()];
        consumer::Leave leave{{group, member.str(), instance.value_or(Bytes()).str()}};
        const auto left = co_await consult(exchange, std::move(leave));
        const Code code = codes.emplace_back(code_in(left));
        if (!is_list || (code != Code::UnknownMemberId && code != Code::FencedInstanceId))
            whole = code;
    }
    kafka::Writer& out = begin_response(exchange, 1).code(whole);
    if (!is_list) co_return;
    if (whole != Code::None) codes.clear();
    out.count(codes.size());
    for (size_t i = 0; i < codes.size(); ++i)
        out.text(named[i].first).nullable_text(named[i].second).code(codes[i]);
}

}  // namespace asterias::edge_kafka
