#include "service/cluster/calls.h"

namespace asterias::node {

Result<void> check_standing(const rpc::CallBody& call) {
    if (call.standing == rpc::Standing::Member || call.name == kJoin) return {};
    if (call.standing == rpc::Standing::Unproven && call.name != kAuthority) return {};
    return fail(Errc::Conflict, "only a member of this cluster may ask that, with its key");
}

void CallTable::add(std::string_view name, Handler handler) {
    const bool added = handlers_.emplace(name, std::move(handler)).second;
    CHECK(added, "a call has one handler");
}

void CallTable::dispatch(rpc::CallBody call, Answer answer) {
    if (running_ >= running_max_)
        return answer(fail(Errc::Unavailable, "the node is working on too many requests"));
    scope_.spawn("node.call", run(std::move(call), std::move(answer)));
}

port::Task<> CallTable::run(rpc::CallBody call, Answer answer) {
    const auto handler = handlers_.find(call.name);
    if (handler == handlers_.end())
        co_return answer(fail(Errc::Unsupported, "there is no call named '" + call.name + "'"));
    ++running_;
    auto result = co_await handler->second(std::move(call.payload));
    --running_;
    answer(std::move(result));
}

port::Task<Result<Bytes>> answer_at_once(Result<Bytes> answer) { co_return answer; }

}  // namespace asterias::node
