#include "service/lock/operations.h"

#include "base/text.h"
#include "core/site/phase.h"
#include "facet/lock/api.h"
#include "facet/lock/requests.h"
#include "service/cluster/access.h"

namespace asterias::node {
namespace {

constexpr uint64_t kLongWaitMs = 10 * 60 * 1000;
constexpr size_t kStuckShown = 5;

// The reply is nil if the keyspace does not exist.
port::Task<Result<kv::Reply>> ask_locks(ClusterAccess& access, lock::Call call,
                                        std::vector<Bytes> words) {
    kv::Command command = lock::command_of(call, std::move(words));
    if (const auto read = lock::read_request(command); !read)
        co_return fail(Errc::InvalidArgument, read.error().context.substr(sizeof "ERR"));
    co_return co_await access.ask_facet(std::move(command));
}

std::vector<admin::Lock::Claim> claims_in(const std::vector<api::LockClaim>& claims) {
    std::vector<admin::Lock::Claim> all;
    all.reserve(claims.size());
    for (const api::LockClaim& one : claims)
        all.push_back({one.label.str(), one.mode.str(), one.value.str(),
                       one.token.value_or(Bytes()).str(), static_cast<uint64_t>(one.age_ms)});
    return all;
}

admin::Lock lock_in(const kv::Reply& reply) {
    const auto row = kv::from_reply<api::LockRow>(reply);
    return {row.name.str(),         row.mode.str(),        row.limit, row.holding, row.waiting,
            claims_in(row.holders), claims_in(row.waiters)};
}

// Waiters with a value are candidates in an election, and are expected to wait.
bool is_stuck(const admin::Lock& one) {
    return !one.holders.empty() && !one.waiters.empty() && one.mode != "barrier" &&
           one.waiters[0].value.empty() &&
           std::min(one.holders[0].age_ms, one.waiters[0].age_ms) >= kLongWaitMs;
}

// Only the first page of locks is examined.
port::Task<Result<Findings>> find_stuck_locks(ClusterAccess& access) {
    const admin::LockList list = CO_TRY(co_await list_locks(access, "", ""));
    Findings found;
    for (const admin::Lock& one : list.locks)
        if (is_stuck(one) && found.all.size() < kStuckShown)
            found.all.push_back(
                Finding(FindingCode::LockHeldLong,
                        "lock '" + without_controls(one.name) + "' has had the same holder for " +
                            std::to_string(one.holders[0].age_ms / 60'000) + " minutes, and " +
                            std::to_string(one.waiting) + " more clients wait for it",
                        "Run asterias lock describe to see the holder. If the holder hangs, stop "
                        "it, or run asterias lock revoke.")
                    .about({one.name}));
    co_return found;
}

}  // namespace

port::Task<Result<admin::LockList>> list_locks(ClusterAccess& access, std::string prefix,
                                               std::string after) {
    auto words = resp::values_of(api::LockList{prefix, after, lock::kListedMax});
    const auto reply = CO_TRY(co_await ask_locks(access, lock::Call::List, std::move(words)));
    admin::LockList list{.more = reply.items.size() == lock::kListedMax};
    for (const kv::Reply& one : reply.items)
        list.locks.push_back(lock_in(one));
    co_return list;
}

port::Task<Result<admin::Lock>> describe_lock(ClusterAccess& access, std::string name) {
    const auto reply =
        CO_TRY(co_await ask_locks(access, lock::Call::Describe, std::vector(1, Bytes::copy(name))));
    if (reply.items.empty())
        co_return fail(Errc::NotFound,
                       "the lock '" + without_controls(name) + "' has no holder and no waiter");
    co_return lock_in(reply);
}

port::Task<Result<uint64_t>> revoke_holders(ClusterAccess& access, std::string name) {
    const auto reply =
        CO_TRY(co_await ask_locks(access, lock::Call::Evict, std::vector(1, Bytes::copy(name))));
    co_return static_cast<uint64_t>(reply.integer);
}

port::Task<Result<uint64_t>> begin_era(ClusterAccess& access) {
    const auto next = CO_TRY(co_await access.change_catalogue(
        [&access](const catalogue::Catalogue& now) -> Result<catalogue::Catalogue> {
            TRY(site::expect_primary(now));
            return with_next_era(now, access.wall().millis());
        }));
    co_return era_of(next);
}

Feature lock_feature() {
    return {.facet = kv::Facet::Locks, .find = find_stuck_locks, .find_spreads = all_in_groups};
}

}  // namespace asterias::node
