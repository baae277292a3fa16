#include "edge/etcd/concurrency/waiter.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_etcd {
namespace {

constexpr Duration kLookAgain = milliseconds(100);

bool is_passing(const Status& status) {
    return status.code == Code::Unavailable || status == etcd::kTooManyRequests.status();
}

}  // namespace

Status as_in_recipes(Status status) {
    if (!is_passing(status)) status.code = Code::Unknown;
    return status;
}

etcd::KeyRange candidates_of(const Bytes& name) {
    return {Bytes::copy(name.str() + '/'), Bytes::copy(name.str() + char{'/' + 1})};
}

etcd::RangeRequest first_of(const etcd::KeyRange& candidates) {
    return {.key = candidates.first,
            .range_end = candidates.end,
            .limit = 1,
            .sort_order = etcd::RangeRequest::Order::Ascend,
            .sort_target = etcd::RangeRequest::Target::Create};
}

Waiter::Waiter(EtcdCall& call, etcd::KeyRange candidates)
    : call_(call),
      parts_(call.parts()),
      candidates_(std::move(candidates)),
      timer_(parts_.gateway.shard) {
    parts_.watched_bytes += candidates_.first.size() + candidates_.end.size();
}

Waiter::~Waiter() {
    stop_watching();
    parts_.watched_bytes -= candidates_.first.size() + candidates_.end.size();
}

void Waiter::review_rights() {
    if (!may(call_.user(), etcd::Use::Read, candidates_))
        call_.fail(as_in_recipes(call_.denial(candidates_.first.view())));
}

void Waiter::on_room() {
    if (held_back_) look_after({}, *std::exchange(held_back_, std::nullopt));
}

// The call owns this object, so the object lives while the call does.
void Waiter::read(etcd::Step step, Bytes message, int64_t revision,
                  std::move_only_function<void(const etcd::Stepped&)> done) {
    if (call_.is_full()) {
        held_back_ = revision;
        return;
    }
    parts_.backend.step(step, etcd::Effect::Reads, std::move(message),
                        [this, owner = call_.weak(), revision,
                         then = std::move(done)](const Answered<etcd::Stepped>& found) mutable {
                            if (!owner.get() || call_.is_finished()) return;
                            if (found) return then(*found);
                            const Status& status = found.error();
                            if (revision > 0 && status.code == Code::OutOfRange)
                                return look_after({}, 0);
                            const bool lacks_leader =
                                call_.needs_leader() && status == etcd::kNoLeader.status();
                            if (lacks_leader || !is_passing(status))
                                return call_.fail(as_in_recipes(status));
                            look_after(kLookAgain, revision);
                        });
}

void Waiter::await(const etcd::KeyRange& keys, For what, int64_t seen) {
    if (parts_.watches.size() >= kWatchesMax || parts_.watched_bytes > kBuffersBytesMax) {
        parts_.gateway.recorder.count_limit(
            parts_.watches.size() >= kWatchesMax ? "etcd-watches-max" : "etcd-buffers-bytes-max");
        return call_.fail(etcd::kTooManyRequests.status());
    }
    watches_.push_back({.stream = this,
                        .range = {Bytes::copy(keys.first.view()), Bytes::copy(keys.end.view())},
                        .wants_puts = what == For::AnyChange,
                        .next = etcd::position_of(seen + 1),
                        .first_revision = seen + 1});
    parts_.watches.add(watches_.back(), std::max(seen, parts_.backend.revision()));
}

// Both return false, so that the watch receives nothing more until it is removed.
bool Waiter::send_events(const Watch&, std::span<const etcd::Change* const> changes, int64_t) {
    look_after({}, etcd::revision_at(changes.front()->position));
    return false;
}

bool Waiter::begin_gathering(const Watch& watch) {
    look_after({}, etcd::revision_at(watch.next));
    return false;
}

void Waiter::on_no_leader() {
    if (call_.needs_leader()) call_.fail(etcd::kNoLeader.status());
}

// Watches may be walking over its watches now, so they are removed in a later callback.
void Waiter::look_after(Duration delay, int64_t revision) {
    timer_.start(delay, [this, revision] {
        stop_watching();
        if (!call_.is_finished()) look(revision);
    });
}

void Waiter::stop_watching() {
    for (Watch& watch : watches_)
        parts_.watches.remove(watch);
    watches_.clear();
}

}  // namespace asterias::edge_etcd
