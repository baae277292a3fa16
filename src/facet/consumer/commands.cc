// The calls that the leader of @consumers evaluates. A call that is refused changes nothing.
#include "facet/consumer/group.h"
#include "facet/consumer/offsets.h"
#include "facet/consumer/transactions.h"

namespace asterias::consumer {
namespace {

template <typename Request>
bool has_valid_group(const Request& request) {
    if constexpr (requires { request.sender; })
        return is_name(request.sender.group);
    else if constexpr (requires { request.group; })
        return is_name(request.group);
    else if constexpr (requires { request.commit; })
        return has_valid_group(request.commit);
    else
        return true;
}

template <typename Request, typename Evaluate>
kv::Reply evaluate_call(kv::Run& run, Evaluate evaluate) {
    const auto request = members::decode<Request>(run.c.values[0]);
    if (!request || run.keys.size() != 1) return reply_of(Refusal::Other);
    if (!has_valid_group(*request)) return reply_of(Refusal::InvalidGroup);
    Store store(run);
    const Answer<typename Request::Result> answer = evaluate(store, *request);
    if (!answer) return reply_of(answer.error());
    store.finish();
    return kv::Reply::bulk(members::encode(*answer));
}

// `method` takes the request, or only its sender.
template <typename Request, typename Method>
kv::Reply on_group(kv::Run& run, Method method) {
    return evaluate_call<Request>(run, [method](Store& store, const Request& request) {
        Group group(store, request.sender.group);
        if constexpr (std::is_invocable_v<Method, Group&, const Request&>)
            return (group.*method)(request);
        else
            return (group.*method)(request.sender);
    });
}

Answer<GroupView> describe_group(Store& store, const Describe& request) {
    Group group(store, request.group);
    if (!group.exists()) return refuse(Refusal::NoGroup);
    return group.describe();
}

Answer<Groups> list_groups(Store& store, const List& request) {
    Groups result;
    const std::string from = key_of(Table::Group, request.after) + '\0';
    const std::string prefix =
        request.name.empty() ? key_of(Table::Group) : key_of(Table::Group, request.name);
    auto found = store.with_prefix(prefix, kPageItems + 1, from);
    result.has_more = found.size() > kPageItems;
    if (result.has_more) found.pop_back();
    for (const kv::Pair& pair : found) {
        std::string_view rest = pair.key.view().substr(1);
        result.last = take_name(rest);
        if (request.topic.empty() ||
            !store.with_prefix(key_of(Table::Offset, result.last, request.topic), 1).empty())
            result.groups.push_back(Group(store, result.last).summary());
    }
    return result;
}

Answer<Done> locate(Store&, const Locate&) { return Done{}; }

kv::Reply on_lease_end(kv::Run& run) {
    std::string_view rest = run.c.values[0].view();
    if (run.keys.size() != 1 || rest.empty()) return reply_of(Refusal::Other);
    const auto table = static_cast<Table>(rest[0]);
    rest.remove_prefix(1);
    const std::string name = take_name(rest);
    Store store(run);
    if (table == Table::Member)
        Group(store, name).on_session_end(take_name(rest));
    else if (table == Table::Group)
        Group(store, name).on_round_end();
    else if (table == Table::Transaction)
        on_transaction_timer(store, name);
    else if (table == Table::DeletedTopic)
        delete_offsets_of_topic(store, name, take_name(rest));
    else
        kv::end_lease(run, run.c.values[0].view());
    store.finish();
    return kv::Reply::ok();
}

}  // namespace
}  // namespace asterias::consumer

namespace asterias::kv {

using consumer::evaluate_call, consumer::on_group, consumer::Group;

Reply consumer_timer(Run& run) { return consumer::on_lease_end(run); }
Reply consumer_join(Run& run) { return on_group<consumer::Join>(run, &Group::join); }
Reply consumer_await_join(Run& run) {
    return on_group<consumer::AwaitJoin>(run, &Group::generation_for);
}
Reply consumer_assign(Run& run) { return on_group<consumer::Assign>(run, &Group::assign); }
Reply consumer_await_assignment(Run& run) {
    return on_group<consumer::AwaitAssignment>(run, &Group::assignment_for);
}
Reply consumer_heartbeat(Run& run) { return on_group<consumer::Heartbeat>(run, &Group::heartbeat); }
Reply consumer_leave(Run& run) { return on_group<consumer::Leave>(run, &Group::leave); }
Reply consumer_describe(Run& run) {
    return evaluate_call<consumer::Describe>(run, consumer::describe_group);
}
Reply consumer_list(Run& run) { return evaluate_call<consumer::List>(run, consumer::list_groups); }
Reply consumer_delete(Run& run) {
    return evaluate_call<consumer::Delete>(run, consumer::delete_group);
}
Reply consumer_commit(Run& run) {
    return evaluate_call<consumer::Commit>(run, consumer::commit_offsets);
}
Reply consumer_read_offsets(Run& run) {
    return evaluate_call<consumer::ReadOffsets>(run, consumer::read_offsets);
}
Reply consumer_init_producer(Run& run) {
    return evaluate_call<consumer::InitProducer>(run, consumer::init_producer);
}
Reply consumer_extend(Run& run) {
    return evaluate_call<consumer::Extend>(run, consumer::extend_transaction);
}
Reply consumer_commit_later(Run& run) {
    return evaluate_call<consumer::CommitLater>(run, consumer::commit_later);
}
Reply consumer_decide(Run& run) {
    return evaluate_call<consumer::Decide>(run, consumer::decide_transaction);
}
Reply consumer_read_decided(Run& run) {
    return evaluate_call<consumer::ReadDecided>(run, consumer::read_decided);
}
Reply consumer_complete(Run& run) {
    return evaluate_call<consumer::Complete>(run, consumer::complete_transaction);
}
Reply consumer_locate(Run& run) { return evaluate_call<consumer::Locate>(run, consumer::locate); }

}  // namespace asterias::kv
