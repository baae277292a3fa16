// core/store/lease.h: the timers of leases, in the keyspace of a facet. The facet knows what a
// lease owns, and the leader knows when it ends (service/replica/cleanup/leases.h).
// 1. A timer is a key of kLeaseDatabase, whose name is the id of the lease.
// 2. A lease lasts at least for its time to live, counted from when its grant or its last renewal
//    was sent.
// 3. When its time is up, the leader runs FacetRow::timer_call until the call deletes the timer.
#pragma once

#include "core/store/calls.h"

namespace asterias::kv {

// Longer leases persist their remaining time, so that a new leader does not restart their clock.
inline constexpr int64_t kShortLeaseMs = 10'000;
inline constexpr int64_t kLeaseMsMost = int64_t{100} * 365 * 24 * 3600 * 1000;

struct LeaseTimer {
    int64_t ttl_ms = 0;
    int64_t left_ms = 0;  // if not 0, a new leader uses this time instead of ttl_ms
    uint64_t era = 0;     // if not 0, the next restore or recovery ends the lease (fence.h)
    bool operator==(const LeaseTimer&) const = default;
};
Bytes encode(const LeaseTimer& timer);
// Errors: Corrupt.
Result<LeaseTimer> decode_lease_timer(const Bytes& bytes);

// Neither function reads the timer. Calling begin_lease() again restarts the lease's time.
void begin_lease(Run& run, std::string_view id, int64_t ttl_ms, uint64_t era = 0);
void end_lease(Run& run, std::string_view id);

// Returns the call that the leader runs when the lease with this ID has expired.
Command timer_command(Facet facet, Bytes id);

// The leader evaluates a LeaseStep itself. The reply is [milliseconds left, time to live], or nil
// if there is no such lease or its time is up.
Command lease_command(Facet facet, LeaseStep step, Bytes id);
inline bool is_lease_step(const CommandView& command) {
    return command.op == Op::Call && command.number >= static_cast<int64_t>(LeaseStep::Renew) &&
           command.number <= static_cast<int64_t>(LeaseStep::Note) && command.keys.size() == 1;
}

}  // namespace asterias::kv
