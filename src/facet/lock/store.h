// facet/lock/store.h: the collection of the keyspace @locks during one command, and its leases
// (docs/internals/formats/locks.md). Data from before the last restore or recovery (an earlier era)
// counts as absent, and the first write deletes it.
#pragma once

#include "core/collection/facet_store.h"
#include "core/store/reply/map.h"
#include "facet/lock/requests.h"

namespace asterias::lock {

// The first byte of a record's key, which tells the kind of the record.
enum class Kind : char {
    Event = 'e',
    Group = 'g',
    Holder = 'h',
    Lease = 'l',
    Member = 'm',
    Lock = 'n',
    Owned = 'o',  // a lease's claim on a lock, or its membership of a group
    Waiter = 'w',
};
std::string key_of(Kind kind, const Bytes& name);
// The keys of one name are adjacent, and sort by their numbers.
std::string key_of(Kind kind, const Bytes& name, uint64_t number);
// Requires: `what` is Kind::Lock or Kind::Group.
std::string owned_key(const Bytes& lease, Kind what, const Bytes& name);

struct Lease {
    uint64_t owned = 0;
    bool is_ending = false;  // the lease is releasing its claims and memberships in steps
    Bytes label{};

    WIRE_FIELDS(owned, is_ending, label)
};

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run);
    // Writes the changes. Call it last.
    void finish();

    uint64_t era() const { return era_; }
    // Returns the next value of the counter that numbers claims and fencing tokens.
    uint64_t next_number();
    size_t changes() const { return writes() + numbers_; }

    void ring(const Bytes& notification_key) { kv::ring(run(), notification_key.view()); }

    std::optional<Lease> lease(const Bytes& id) { return get_as<Lease>(key_of(Kind::Lease, id)); }
    void put_lease(const Bytes& id, const Lease& lease) { put_as(key_of(Kind::Lease, id), lease); }
    void count_leases(int change) { leases_ += change; }
    // Returns an error reply if the lease cannot own another claim or membership.
    std::optional<kv::Reply> check_room(const Bytes& lease);
    void own(const Bytes& lease, Kind what, const Bytes& name, uint64_t number);
    void disown(const Bytes& lease, Kind what, const Bytes& name);
    std::optional<uint64_t> owned(const Bytes& lease, Kind what, const Bytes& name);

private:
    uint64_t leases_ = 0, era_ = 0, last_number_ = 0;
    size_t numbers_ = 0;  // how many numbers this command has taken
    bool has_earlier_era_ = false;
};

// Parses the command and returns `evaluate(store, request)`, or the error from parsing.
template <typename Evaluate>
kv::Reply with_store(kv::Run& run, Evaluate evaluate) {
    const auto request = read_request(run.c);
    if (!request) return kv::error_of(request.error().context);
    Store store(run);
    kv::Reply reply = evaluate(store, *request);
    store.finish();
    return reply;
}

kv::Reply number_of(uint64_t number);
using kv::map_of;

// These two run when a lease ends. Requires: the lease owns the claim or the membership.
void release_lock(Store& store, const Bytes& name, const Bytes& lease);
void leave_group(Store& store, const Bytes& name, const Bytes& lease);
// Returns false if there is no such lease.
bool revoke_lease(Store& store, const Bytes& id);

}  // namespace asterias::lock
