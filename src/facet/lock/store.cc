#include "facet/lock/store.h"

#include "base/check.h"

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

}  // namespace asterias::lock
