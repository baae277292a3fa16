#include "facet/lock/lock.h"

#include "base/check.h"

namespace asterias::lock {
namespace {

bool is_counted(Mode mode) { return mode == Mode::Semaphore || mode == Mode::Barrier; }

}  // namespace

Lock::Lock(Store& store, Bytes name) : store_(store), name_(std::move(name)) {
    head_ = store.get_as<Head>(key_of(Kind::Lock, name_)).value_or(Head());
}

void Lock::save() {
    if (!exists()) return store_.remove(key_of(Kind::Lock, name_));
    store_.put_as(key_of(Kind::Lock, name_), head_);
}

void Lock::put(Kind kind, const Claim& claim) {
    store_.put_as(key_of(kind, name_, claim.number), claim);
}

std::optional<Claim> Lock::claim_of(const Bytes& lease) {
    const auto number = exists() ? store_.owned(lease, Kind::Lock, name_) : std::nullopt;
    if (!number) return std::nullopt;
    const bool waits = head_.waiters > 0 && *number >= head_.first_waiter;
    return store_.get_as<Claim>(key_of(waits ? Kind::Waiter : Kind::Holder, name_, *number))
        .value();
}

std::vector<Claim> Lock::claims(Kind kind, uint64_t from, size_t most) {
    std::vector<Claim> all;
    const auto found =
        store_.range(key_of(kind, name_, from), key_of(kind, name_, UINT64_MAX), most);
    CHECK(found.size() == most, "a lock has the claims that it counts");
    all.reserve(most);
    for (const kv::Pair& pair : found)
        all.push_back(members::decode<Claim>(pair.value).value());
    return all;
}

std::vector<Claim> Lock::holders(size_t most) {
    return claims(Kind::Holder, head_.first_holder, std::min<uint64_t>(most, head_.holders));
}

std::vector<Claim> Lock::waiters(size_t most) {
    return claims(Kind::Waiter, head_.first_waiter, std::min<uint64_t>(most, head_.waiters));
}

bool Lock::suits(Mode mode, uint64_t limit) const {
    if (!exists()) return true;
    return is_counted(mode) ? mode == head_.mode && limit == head_.limit : !is_counted(head_.mode);
}

bool Lock::admits(Mode mode) const {
    if (head_.holders == 0) return true;
    if (mode == Mode::Semaphore) return head_.holders < head_.limit;
    return mode == Mode::Shared && head_.mode == Mode::Shared;
}

bool Lock::is_free_for(Mode mode, uint64_t limit) const {
    return mode == Mode::Barrier ? head_.waiters + 1 == limit : head_.waiters == 0 && admits(mode);
}

void Lock::hold(Claim& claim, bool has_new_token) {
    if (has_new_token) {
        head_.token = store_.next_number();
        store_.ring(notification_of_lock(name_));
    }
    if (head_.holders++ == 0) head_.first_holder = claim.number;
    head_.mode = claim.mode;
    claim.token = head_.token;
    claim.since_ms = store_.run().context.now_ms;
    put(Kind::Holder, claim);
}

void Lock::promote(Claim& waiter, bool has_new_token) {
    store_.remove(key_of(Kind::Waiter, name_, waiter.number));
    --head_.waiters;
    head_.first_waiter = waiter.number + 1;
    hold(waiter, has_new_token);
    store_.ring(notification_of_lease(waiter.lease));
}

void Lock::serve_queue() {
    while (head_.mode != Mode::Barrier && head_.waiters > 0) {
        Claim next = waiters(1).front();
        head_.first_waiter = next.number;
        if (!admits(next.mode)) return;
        promote(next, head_.holders == 0);
    }
}

Claim Lock::add(const Request& request) {
    const bool is_granted = is_free_for(request.mode, request.limit);
    if (!exists()) head_ = {.mode = request.mode, .limit = request.limit};
    Claim claim{store_.next_number(), request.lease, request.value, request.mode,
                store_.run().context.now_ms};
    store_.own(claim.lease, Kind::Lock, name_, claim.number);
    if (is_granted) {
        bool is_first = head_.holders == 0 || claim.mode == Mode::Barrier;
        for (Claim& waiter : waiters(kLockClaimsMax))
            promote(waiter, std::exchange(is_first, false));
        hold(claim, is_first);
    } else {
        if (head_.waiters++ == 0) head_.first_waiter = claim.number;
        put(Kind::Waiter, claim);
    }
    save();
    return claim;
}

void Lock::set_value(Claim claim, const Bytes& value) {
    if (std::exchange(claim.value, value) != value)
        put(claim.token ? Kind::Holder : Kind::Waiter, claim);
}

void Lock::remove(const Claim& claim) {
    store_.remove(key_of(claim.token ? Kind::Holder : Kind::Waiter, name_, claim.number));
    store_.disown(claim.lease, Kind::Lock, name_);
    --(claim.token ? head_.holders : head_.waiters);
    if (!claim.token) store_.ring(notification_of_lease(claim.lease));
    serve_queue();
    save();
}

void release_lock(Store& store, const Bytes& name, const Bytes& lease) {
    Lock lock(store, name);
    lock.remove(lock.claim_of(lease).value());
}

}  // namespace asterias::lock
