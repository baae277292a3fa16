#include "service/cluster/keyspaces/locks.h"

#include "base/text.h"
#include "core/store/fence.h"
#include "core/store/reply/map.h"
#include "facet/lock/requests.h"
#include "wire/errors/kinds.h"

namespace asterias::node {
namespace {

constexpr uint64_t kLongWaitMs = 10 * 60 * 1000;
constexpr size_t kStuckShown = 5;

const catalogue::Keyspace* keyspace_of_locks(const catalogue::Catalogue& known) {
    return known.find(kv::row_of(kv::Facet::Locks).keyspace);
}

// Nil if there is no keyspace of locks.
port::Task<Result<kv::Reply>> ask_locks(ClusterAccess& access, lock::Call call,
                                        std::vector<std::string> words) {
    kv::Command command = lock::command_of(call, {});
    for (const std::string& word : words)
        command.values.push_back(Bytes::copy(word));
    if (const auto read = lock::read_request(command); !read)
        co_return fail(Errc::InvalidArgument, read.error().context.substr(sizeof "ERR"));
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_locks(*known);
    if (!own) co_return kv::Reply::nil();
    auto outcome = co_await access.ask(own->group(), std::move(command));
    if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
    if (outcome->reply.kind != kv::Reply::Kind::Error) co_return std::move(outcome->reply);
    const std::string text = outcome->reply.text.str();
    co_return fail(errors::is(text, errors::Unknown) ? Errc::Timeout : Errc::Unavailable, text);
}

admin::Lock lock_in(const kv::Reply& reply) {
    const auto text = [](const kv::Reply& map, const char* name) {
        return member_of(map, name).text.str();
    };
    const auto number = [](const kv::Reply& map, const char* name) {
        return static_cast<uint64_t>(member_of(map, name).integer);
    };
    const auto claims = [&](const char* name) {
        std::vector<admin::Lock::Claim> all;
        for (const kv::Reply& one : member_of(reply, name).items)
            all.push_back({text(one, "label"), text(one, "mode"), text(one, "value"),
                           text(one, "token"), number(one, "age_ms")});
        return all;
    };
    return {text(reply, "name"),      text(reply, "mode"),      number(reply, "limit"),
            number(reply, "holding"), number(reply, "waiting"), claims("holders"),
            claims("waiters")};
}

// An era counts milliseconds, and no group makes 100 entries in each of them. The feed needs 16
// more bits for the command, so the count begins in the year 2020.
void raise_revisions(catalogue::Catalogue& known, std::string_view keyspace) {
    constexpr uint64_t kFirstEra = 1'577'836'800'000, kEntriesPerMs = 100;
    constexpr uint64_t kEntriesMost = uint64_t{1} << 46;
    const uint64_t passed = std::max(era_of(known), kFirstEra) - kFirstEra;
    const uint64_t entries = std::min(passed * kEntriesPerMs, kEntriesMost);
    for (catalogue::Keyspace& k : known.keyspaces)
        if (!k.is_of_facet() &&
            (keyspace.empty() || known.find(k.owner_or_self())->name == keyspace))
            k.entries_before = std::max(k.entries_before, entries);
}

// Candidates have a value, and are meant to wait.
bool is_stuck(const admin::Lock& one) {
    return !one.holders.empty() && !one.waiters.empty() && one.mode != "barrier" &&
           one.waiters[0].value.empty() &&
           std::min(one.holders[0].age_ms, one.waiters[0].age_ms) >= kLongWaitMs;
}

}  // namespace

port::Task<Result<admin::LockList>> list_locks(ClusterAccess& access, std::string prefix,
                                               std::string after) {
    std::vector<std::string> words{"prefix", std::move(prefix),
                                   "after",  std::move(after),
                                   "count",  std::to_string(lock::kListedMax)};
    const auto reply = co_await ask_locks(access, lock::Call::List, std::move(words));
    if (!reply) co_return std::unexpected(reply.error());
    admin::LockList list{.more = reply->items.size() == lock::kListedMax};
    for (const kv::Reply& one : reply->items)
        list.locks.push_back(lock_in(one));
    co_return list;
}

port::Task<Result<admin::Lock>> describe_lock(ClusterAccess& access, std::string name) {
    const auto reply = co_await ask_locks(access, lock::Call::Describe, std::vector(1, name));
    if (!reply) co_return std::unexpected(reply.error());
    if (reply->items.empty())
        co_return fail(Errc::NotFound,
                       "nobody holds '" + without_controls(name) + "' or waits for it");
    co_return lock_in(*reply);
}

port::Task<Result<uint64_t>> revoke_holders(ClusterAccess& access, std::string name) {
    const auto reply = co_await ask_locks(access, lock::Call::Evict, std::vector(1, name));
    if (!reply) co_return std::unexpected(reply.error());
    co_return static_cast<uint64_t>(reply->integer);
}

port::Task<Result<uint64_t>> begin_era(ClusterAccess& access) {
    const auto next = co_await access.change_catalogue([&access](const catalogue::Catalogue& now) {
        return with_next_era(now, access.shard().clock().wall().millis());
    });
    if (!next) co_return std::unexpected(next.error());
    co_return era_of(*next);
}

port::Task<Result<uint64_t>> begin_restored_era(ClusterAccess& access, uint64_t saved_era,
                                                std::string keyspace) {
    constexpr uint64_t kEraMost = kv::kTokenPartEnd / 4 * 3;
    if (saved_era > kEraMost) co_return fail(Errc::InvalidArgument, "after: this is no era");
    const auto next = co_await access.change_catalogue(
        [&](const catalogue::Catalogue& now) -> Result<catalogue::Catalogue> {
            const int64_t now_ms = access.shard().clock().wall().millis();
            catalogue::Catalogue later = TRY(with_next_era(now, now_ms));
            const auto by_clock = static_cast<uint64_t>(std::clamp<int64_t>(now_ms, 1, kEraMost));
            set_era(later, std::max({era_of(later), saved_era + 1, by_clock}));
            raise_revisions(later, keyspace);
            return later;
        });
    if (!next) co_return std::unexpected(next.error());
    co_return era_of(*next);
}

port::Task<std::vector<admin::Finding>> find_stuck_locks(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_locks(*known);
    if (!own || !access.first().router().known_leader_of(own->group())) co_return found;
    const auto list = co_await list_locks(access, "", "");
    if (!list) co_return found;
    for (const admin::Lock& one : list->locks) {
        if (!is_stuck(one) || found.size() == kStuckShown) continue;
        const std::string name = without_controls(one.name);
        found.push_back({admin::FindingCode::LockHeldLong, access.self(), own->group(), own->name,
                         "lock '" + name + "' has had the same holder for " +
                             std::to_string(one.holders[0].age_ms / 60'000) + " minutes, and " +
                             std::to_string(one.waiting) + " more clients wait for it",
                         "Run asterias lock describe to see the holder. If the holder hangs, stop "
                         "it, or run asterias lock revoke."});
        found.back().names = {one.name};
    }
    co_return found;
}

}  // namespace asterias::node
