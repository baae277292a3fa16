#include "facet/lock/lock.h"

#include "base/check.h"
#include "core/store/fence.h"
#include "facet/lock/api.h"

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

// The commands on locks, semaphores, barriers and elections.

namespace {

using kv::Reply;

constexpr size_t kEvictedMost = 100;

Reply word_of(Mode mode) {
    constexpr std::string_view kWords[] = {"exclusive", "shared", "semaphore", "barrier"};
    return Reply::bulk(Bytes::literal(kWords[static_cast<size_t>(mode) % std::size(kWords)]));
}

Reply token_reply(const Store& store, uint64_t token) {
    return token ? Reply::bulk(Bytes::copy(kv::token_of(store.era(), token))) : Reply::nil();
}

Reply in_other_mode(Mode mode, uint64_t limit) {
    return kv::error_of("WRONGMODE this name is in use as: " + word_of(mode).text.str() +
                        (limit ? " of " + std::to_string(limit) : ""));
}

Reply no_claim(Store& store, const Bytes& lease) {
    return Reply::error(store.lease(lease) ? "NOCLAIM this lease neither holds the lock nor waits"
                                           : kNoLease);
}

// A retry changes only the value, so a client keeps its place in the queue after a reconnect.
Reply acquire(Store& store, const Request& request) {
    Lock lock(store, request.name);
    if (!lock.suits(request.mode, request.limit))
        return in_other_mode(lock.head().mode, lock.head().limit);
    if (const auto claim = lock.claim_of(request.lease)) {
        if (claim->mode != request.mode) return in_other_mode(claim->mode, 0);
        if (!request.value.empty()) lock.set_value(*claim, request.value);
        return token_reply(store, claim->token);
    }
    if (auto error = store.check_room(request.lease)) return std::move(*error);
    const bool queues = request.wait_ms || request.stays || request.mode == Mode::Barrier;
    if (!queues && !lock.is_free_for(request.mode, request.limit)) return Reply::nil();
    if (lock.head().holders + lock.head().waiters >= kLockClaimsMax)
        return Reply::error("ERR 10000 leases hold this lock or wait for it (lock-claims-max)");
    return token_reply(store, lock.add(request).token);
}

Reply release(Store& store, const Request& request) {
    Lock lock(store, request.name);
    const auto claim = lock.claim_of(request.lease);
    if (claim) lock.remove(*claim);
    return Reply::number(claim.has_value());
}

Reply look(Store& store, const Request& request) {
    const auto claim = Lock(store, request.name).claim_of(request.lease);
    return claim ? token_reply(store, claim->token) : no_claim(store, request.lease);
}

Reply withdraw(Store& store, const Request& request) {
    Lock lock(store, request.name);
    const auto claim = lock.claim_of(request.lease);
    if (!claim) return no_claim(store, request.lease);
    if (!claim->token) lock.remove(*claim);
    return token_reply(store, claim->token);
}

Reply evict(Store& store, const Request& request) {
    const std::vector<Claim> holders = Lock(store, request.name).holders(kEvictedMost);
    for (const Claim& holder : holders) {
        // Release this lock first, because revoking a lease that owns much takes several commands.
        release_lock(store, request.name, holder.lease);
        revoke_lease(store, holder.lease);
    }
    return number_of(holders.size());
}

Reply leader(Store& store, const Request& request) {
    Lock lock(store, request.name);
    if (lock.head().holders == 0) return Reply::nil();
    if (lock.head().mode != Mode::Exclusive)
        return in_other_mode(lock.head().mode, lock.head().limit);
    const Claim holder = lock.holders(1).front();
    Reply token = token_reply(store, holder.token);
    if (token.text <= request.after) return Reply::nil();
    return map_of({{"token", std::move(token)}, {"value", Reply::bulk(holder.value)}});
}

std::vector<api::LockClaim> described(Store& store, const std::vector<Claim>& claims) {
    std::vector<api::LockClaim> all;
    for (const Claim& claim : claims) {
        all.push_back(
            {.label = store.lease(claim.lease).value().label,
             .mode = word_of(claim.mode).text,
             .value = claim.value,
             .age_ms = std::max<int64_t>(0, store.run().context.now_ms - claim.since_ms)});
        if (claim.token) all.back().token = token_reply(store, claim.token).text;
    }
    return all;
}

Reply summary(Store& store, const Bytes& name, size_t claims_shown) {
    Lock lock(store, name);
    if (!lock.exists()) return Reply::nil();
    return kv::to_reply(api::LockRow{.name = name,
                                     .mode = word_of(lock.head().mode).text,
                                     .limit = lock.head().limit,
                                     .holding = lock.head().holders,
                                     .waiting = lock.head().waiters,
                                     .holders = described(store, lock.holders(claims_shown)),
                                     .waiters = described(store, lock.waiters(claims_shown))});
}

Reply describe(Store& store, const Request& request) {
    return summary(store, request.name, kListedMax);
}

Reply list(Store& store, const Request& request) {
    const std::string from = key_of(Kind::Lock, request.after) + '\0';
    Reply all = Reply::list();
    for (const kv::Pair& found :
         store.with_prefix(key_of(Kind::Lock, request.name), request.count, from))
        all.items.push_back(summary(store, found.key.suffix(1), 1));
    return all;
}

}  // namespace
}  // namespace asterias::lock

namespace asterias::kv {

Reply lock_acquire(Run& run) { return lock::with_store(run, lock::acquire); }
Reply election_leader(Run& run) { return lock::with_store(run, lock::leader); }
Reply lock_release(Run& run) { return lock::with_store(run, lock::release); }
Reply lock_token(Run& run) { return lock::with_store(run, lock::look); }
Reply lock_withdraw(Run& run) { return lock::with_store(run, lock::withdraw); }
Reply lock_evict(Run& run) { return lock::with_store(run, lock::evict); }
Reply lock_describe(Run& run) { return lock::with_store(run, lock::describe); }
Reply lock_list(Run& run) { return lock::with_store(run, lock::list); }

}  // namespace asterias::kv
