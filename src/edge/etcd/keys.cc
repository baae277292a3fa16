// The services KV and Watch.
#include "edge/etcd/large_range.h"
#include "edge/etcd/services.h"
#include "edge/etcd/watch_stream.h"

namespace asterias::edge_etcd {
namespace {

// A client may repeat a write after kTimedOut, so a short response to one is sent in any case.
Done<etcd::Stepped> answering(Call& call, etcd::Effect effect) {
    constexpr size_t kShortBytes = 1024;
    return call.then<etcd::Stepped>([effect](Call& same, const etcd::Stepped& stepped) {
        const bool is_read = effect == etcd::Effect::Reads;
        const size_t bytes = stepped.message.size();
        if (same.may_send(bytes) || (!is_read && bytes <= kShortBytes))
            return same.answer(stepped.revision, stepped.message);
        same.fail((is_read ? etcd::kTooManyRequests : etcd::kTimedOut).status());
    });
}

void read_range(Call& call, const etcd::RangeRequest& request, const Bytes& bytes) {
    call.parts().backend.step(
        etcd::Step::Range, etcd::Effect::Reads, bytes,
        [self = call.weak(), request,
         then = answering(call, etcd::Effect::Reads)](Answered<etcd::Stepped> read) mutable {
            const bool is_large = !read && read.error() == etcd::kResponseTooLong.status();
            if (is_large && self.get() && LargeRange::can_read(request))
                return self.get()->large_range().read(request);
            then(std::move(read));
        });
}

// The store receives the bytes that were checked here.
template <etcd::Message Request>
void serve_keys(Call& call, etcd::Step step, const Bytes& bytes) {
    const auto request = read_request<Request>(call, bytes);
    if (!request) return;
    if (const auto checked = etcd::check(*request); !checked) return call.fail(checked.error());
    etcd::Effect effect = etcd::Effect::Reads;
    std::optional<Bytes> denied;
    etcd::for_each_use(*request, [&](etcd::Use use, const etcd::KeyRange& range) {
        if (!denied && !may(call.user(), use, range)) denied = range.first;
        if (use == etcd::Use::Put) effect = etcd::Effect::Grows;
        if (use == etcd::Use::Delete) effect = std::max(effect, etcd::Effect::Frees);
    });
    if (denied) return call.fail(call.denial(denied->view()));
    if constexpr (std::same_as<Request, etcd::RangeRequest>)
        return read_range(call, *request, bytes);
    const bool is_only_own = effect == etcd::Effect::Grows && !may(call.user(), etcd::Use::Put, {});
    pass_on(call, step, effect, bytes, Bytes::copy(is_only_own ? call.user().shown_name() : ""));
}

}  // namespace

void pass_on(Call& call, etcd::Step step, etcd::Effect effect, Bytes message, Bytes only_user) {
    call.parts().backend.step(
        etcd::command_of(step, effect, std::move(message), std::move(only_user)),
        answering(call, effect));
}

void serve_range(Call& call, const Bytes& bytes) {
    serve_keys<etcd::RangeRequest>(call, etcd::Step::Range, bytes);
}

void serve_put(Call& call, const Bytes& bytes) {
    serve_keys<etcd::PutRequest>(call, etcd::Step::Put, bytes);
}

void serve_delete(Call& call, const Bytes& bytes) {
    serve_keys<etcd::DeleteRangeRequest>(call, etcd::Step::DeleteRange, bytes);
}

void serve_txn(Call& call, const Bytes& bytes) {
    serve_keys<etcd::TxnRequest>(call, etcd::Step::Txn, bytes);
}

void serve_compact(Call& call, const Bytes& bytes) {
    if (!may(call.user(), etcd::Use::Delete, {})) return call.fail(call.denial({}));
    pass_on(call, etcd::Step::Compact, etcd::Effect::Frees, bytes);
}

void serve_watch(Call& call, const Bytes& bytes) {
    if (const auto request = read_request<etcd::WatchRequest>(call, bytes))
        call.watches().take(*request);
}

}  // namespace asterias::edge_etcd
