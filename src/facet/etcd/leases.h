// facet/etcd/leases.h: etcd's leases. The store knows which keys a lease has, and the leader times
// it (core/store/lease.h). Threading: pure functions.
#pragma once

#include "facet/etcd/limits.def"
#include "facet/etcd/store.h"

namespace asterias::etcd {

Answered<LeaseResponse> grant(kv::Run& run, Store& store, const LeaseOrder& order);
Answered<Revoked> revoke(kv::Run& run, Store& store, const LeaseOrder& order);
// The time of the lease is up. The leader calls this again until the timer has ended.
void expire(kv::Run& run, Store& store, int64_t id);
// Its granted_ttl is 0 if there is no such lease.
Answered<LeaseTimeToLiveResponse> describe_lease(const Store& store, const LeaseOrder& order);
Answered<LeaseLeasesResponse> list_leases(const Store& store, const LeaseOrder& order);

}  // namespace asterias::etcd
