#include "facet/lock/store.h"

#include "base/check.h"
#include "base/prng.h"
#include "core/store/lease.h"

namespace asterias::lock {

std::string key_of(Kind kind, const Bytes& name) { return static_cast<char>(kind) + name.str(); }

std::string key_of(Kind kind, const Bytes& name, uint64_t number) {
    return kv::key_of(kind, big_endian(name.size(), 2), name.view(), number);
}

std::string owned_key(const Bytes& lease, Kind what, const Bytes& name) {
    return key_of(Kind::Owned, lease) + key_of(what, name);
}

Store::Store(kv::Run& run) : FacetStore(run) {
    CHECK(run.keys.size() == 1, "a command on locks names their collection");
    wire::Reader head(stored_head());
    leases_ = head.varint();
    era_ = head.varint();
    last_number_ = head.varint();
    if (era_ >= run.context.era) return;
    era_ = run.context.era;
    leases_ = last_number_ = 0;
    has_earlier_era_ = exists();
    abandon();
}

void Store::finish() {
    if (changes() == 0) return;
    if (has_earlier_era_) kv::ring_all(run());
    wire::Writer head(32);
    store_head(head.varint(leases_).varint(era_).varint(last_number_).take());
}

uint64_t Store::next_number() {
    ++numbers_;
    return ++last_number_;
}

std::optional<kv::Reply> Store::check_room(const Bytes& id) {
    const auto found = lease(id);
    if (!found || found->is_ending) return kv::Reply::error(kNoLease);
    if (found->owned < kLeaseClaimsMax) return std::nullopt;
    return kv::Reply::error(
        "ERR this lease has 10000 locks, places in queues and memberships (lease-claims-max)");
}

void Store::own(const Bytes& id, Kind what, const Bytes& name, uint64_t number) {
    Lease owner = lease(id).value();
    ++owner.owned;
    put_lease(id, owner);
    put_as(owned_key(id, what, name), number);
}

void Store::disown(const Bytes& id, Kind what, const Bytes& name) {
    Lease owner = lease(id).value();
    --owner.owned;
    put_lease(id, owner);
    remove(owned_key(id, what, name));
}

std::optional<uint64_t> Store::owned(const Bytes& id, Kind what, const Bytes& name) {
    return get(owned_key(id, what, name)).transform([](const Bytes& stored) {
        return wire::Reader(stored).varint();
    });
}

kv::Reply number_of(uint64_t number) { return kv::Reply::number(static_cast<int64_t>(number)); }

// LEASE.GRANT and LEASE.REVOKE. The leader itself answers LEASE.RENEW and LEASE.TTL.

namespace {

constexpr size_t kRevocationChangesMost = 2048;  // of one command, and those of one more lock

// Any client with the ID can end the lease, so the ID must be hard to guess.
Bytes draw_lease_id(Store& store) {
    Prng prng(store.run().context.random);
    while (true) {
        std::string id(kLeaseIdBytes, '0');
        for (char& digit : id)
            digit = "0123456789abcdef"[prng.below(16)];
        if (!store.lease(Bytes::copy(id))) return Bytes::copy(id);
    }
}

kv::Reply grant(Store& store, const Request& request) {
    if (store.era() == 0)
        return kv::Reply::error(
            "TRYAGAIN nothing was done: the keyspace of locks is being created; send it again");
    const Bytes id = draw_lease_id(store);
    store.put_lease(id, {.label = request.value});
    store.count_leases(1);
    kv::begin_lease(store.run(), id.view(), request.ttl_ms, store.era());
    return kv::Reply::bulk(id);
}

}  // namespace

// If the lease owns too much for one command, it expires at once, and the leader ends the rest.
bool revoke_lease(Store& store, const Bytes& id) {
    auto lease = store.lease(id);
    const bool was_alive = lease && !lease->is_ending;
    store.ring(notification_of_lease(id));
    const std::string prefix = key_of(Kind::Owned, id);
    const size_t most = lease ? std::min<uint64_t>(lease->owned, kRevocationChangesMost) : 0;
    for (const kv::Pair& owned : store.with_prefix(prefix, most)) {
        if (store.changes() >= kRevocationChangesMost) break;
        const bool is_lock = static_cast<Kind>(owned.key[prefix.size()]) == Kind::Lock;
        (is_lock ? release_lock : leave_group)(store, owned.key.suffix(prefix.size() + 1), id);
    }
    lease = store.lease(id);
    if (lease && lease->owned > 0) {
        lease->is_ending = true;
        store.put_lease(id, *lease);
        kv::begin_lease(store.run(), id.view(), 1, store.era());
        return was_alive;
    }
    // Also without a lease: the first change in a new era tells all who wait.
    store.remove(key_of(Kind::Lease, id));
    if (lease) store.count_leases(-1);
    kv::end_lease(store.run(), id.view());
    return was_alive;
}

}  // namespace asterias::lock

namespace asterias::kv {

Reply lease_grant(Run& run) { return lock::with_store(run, lock::grant); }

Reply lease_revoke(Run& run) {
    return lock::with_store(run, [](lock::Store& store, const lock::Request& request) {
        return Reply::number(revoke_lease(store, request.lease));
    });
}

}  // namespace asterias::kv
