// The commands on locks, semaphores, barriers and elections.
#include "core/store/fence.h"
#include "facet/lock/api.h"
#include "facet/lock/lock.h"

namespace asterias::lock {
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
