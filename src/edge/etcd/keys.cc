// The services KV and Watch.
#include "edge/etcd/large_response.h"
#include "edge/etcd/services.h"
#include "edge/etcd/watch_stream.h"
#include "facet/etcd/import.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_etcd {
namespace {

void answer_step(EtcdCall& call, etcd::Step step, etcd::Effect effect,
                 const etcd::Stepped& stepped) {
    constexpr size_t kShortBytes = 1024;
    const bool is_read = effect == etcd::Effect::Reads;
    const size_t bytes = stepped.message.size();
    const bool has_room = call.may_send(bytes);
    if (!has_room && is_read) return call.repeat();
    // A client may repeat a write after kTimedOut, so a short response to one is sent in any case.
    if (!has_room && bytes > kShortBytes) return call.fail(etcd::kTimedOut.status());
    etcd::Omissions omissions;
    if (step == etcd::Step::Txn || step == etcd::Step::DeleteRange)
        omissions = etcd::decode<etcd::Omissions>(stepped.message, SIZE_MAX).value_or(omissions);
    if (omissions.all.empty()) return call.answer(stepped.revision, stepped.message);
    auto completion = etcd::Completion::of(step, stepped, std::move(omissions), call.is_json());
    if (!completion) return call.fail({Code::Internal, completion.error().context});
    call.answer(std::make_unique<LargeResponse>(call, std::move(*completion), !is_read));
}

// A range that is too long for one reply, or for one command on a slow machine, is read in pages.
void continue_range(EtcdCall& call, const Status& status) {
    const auto request = read_request<etcd::RangeRequest>(call, call.request());
    if (!request) return;
    if (!errors::is(status.message, errors::EtcdResponseTooLarge) &&
        (request->range_end.empty() || !is_late(status)))
        return call.fail(status);
    call.answer(
        std::make_unique<LargeResponse>(call, etcd::Completion(*request, call.is_json()), false));
}

// The store receives the bytes that were checked here.
template <etcd::Message Request>
void serve_keys(EtcdCall& call, etcd::Step step, const Bytes& bytes) {
    const auto request = read_request<Request>(call, bytes);
    if (!request) return;
    Answered<> checked;
    if constexpr (std::same_as<Request, etcd::TxnRequest>)
        checked = etcd::check(*request, call.parts().options.operations_max);
    else
        checked = etcd::check(*request);
    if (!checked) return call.fail(checked.error());
    // The two most frequent requests need no look at their keys if the user may use all keys.
    if (may(call.user(), etcd::Use::Read, {})) {
        if (step == etcd::Step::Range) return pass_on(call, step, etcd::Effect::Reads, bytes);
        if (step == etcd::Step::Put && may(call.user(), etcd::Use::Put, {}))
            return pass_on(call, step, etcd::Effect::Grows, bytes);
    }
    etcd::Effect effect = etcd::Effect::Reads;
    std::optional<Bytes> denied;
    etcd::for_each_use(*request, [&](etcd::Use use, const etcd::KeyRange& range) {
        if (!denied && !may(call.user(), use, range)) denied = range.first;
        if (use == etcd::Use::Put) effect = etcd::Effect::Grows;
        if (use == etcd::Use::Delete) effect = std::max(effect, etcd::Effect::Frees);
    });
    if (denied) return call.fail(call.denial(denied->view()));
    const bool is_only_own = effect == etcd::Effect::Grows && !may(call.user(), etcd::Use::Put, {});
    pass_on(call, step, effect, bytes, Bytes::copy(is_only_own ? call.user().shown_name() : ""));
}

}  // namespace

void pass_on(EtcdCall& call, etcd::Step step, etcd::Effect effect, Bytes message, Bytes only_user) {
    call.parts().backend.step(
        etcd::command_of(step, effect, std::move(message), std::move(only_user)),
        [self = call.weak(), step, effect](const Answered<etcd::Stepped>& stepped) {
            EtcdCall* same = self.get();
            if (!same || same->is_finished()) return;
            if (stepped) return answer_step(*same, step, effect, *stepped);
            if (step == etcd::Step::Range) return continue_range(*same, stepped.error());
            same->fail(stepped.error());
        });
}

void serve_range(EtcdCall& call, const Bytes& bytes) {
    serve_keys<etcd::RangeRequest>(call, etcd::Step::Range, bytes);
}

void serve_put(EtcdCall& call, const Bytes& bytes) {
    serve_keys<etcd::PutRequest>(call, etcd::Step::Put, bytes);
}

void serve_delete(EtcdCall& call, const Bytes& bytes) {
    serve_keys<etcd::DeleteRangeRequest>(call, etcd::Step::DeleteRange, bytes);
}

void serve_txn(EtcdCall& call, const Bytes& bytes) {
    serve_keys<etcd::TxnRequest>(call, etcd::Step::Txn, bytes);
}

void serve_compact(EtcdCall& call, const Bytes& bytes) {
    if (!may(call.user(), etcd::Use::Delete, {})) return call.fail(call.denial({}));
    pass_on(call, etcd::Step::Compact, etcd::Effect::Frees, bytes);
}

void serve_import(EtcdCall& call, const Bytes& bytes) {
    using Action = etcd::ImportRequest::Action;
    for (const etcd::Use use : {etcd::Use::Read, etcd::Use::Put, etcd::Use::Delete})
        if (!may(call.user(), use, {})) return call.fail(call.denial({}));
    const auto request = read_request<etcd::ImportRequest>(call, bytes);
    if (!request) return;
    pass_on(call, etcd::Step::Import,
            request->action == Action::Look     ? etcd::Effect::Reads
            : request->action == Action::Finish ? etcd::Effect::Frees
                                                : etcd::Effect::Grows,
            bytes);
}

void serve_watch(EtcdCall& call, const Bytes& bytes) {
    if (const auto request = read_request<etcd::WatchRequest>(call, bytes))
        call.watches().take(*request);
}

}  // namespace asterias::edge_etcd
