// facet/lock/lock.h: one lock, semaphore, barrier or election, with its queue.
// 1. A claim is held or waits. Claims are granted in the order of their numbers, and none overtakes
//    an earlier one.
// 2. A lock gets a new token whenever it goes from no holder to one. Simultaneous holders have the
//    same token. A barrier gets one for each set of leases that passes it.
// 3. A lock without claims is not stored.
#pragma once

#include "facet/lock/store.h"

namespace asterias::lock {

struct Claim {
    uint64_t number = 0;
    Bytes lease{}, value{};
    Mode mode = Mode::Exclusive;
    int64_t since_ms = 0;  // when the claim began to hold the lock, or to wait
    uint64_t token = 0;    // the counter part of the fencing token, or 0 while waiting

    WIRE_FIELDS(number, lease, value, mode, since_ms, token)
};

class Lock {
public:
    // Requires: `store` outlives the Lock.
    Lock(Store& store, Bytes name);

    struct Head {
        Mode mode = Mode::Exclusive;  // the mode in which the lock is held
        uint64_t limit = 0, holders = 0, waiters = 0, token = 0;
        // No holder or waiter has a lower number. Reads start here to skip deleted records.
        uint64_t first_holder = 0, first_waiter = 0;

        WIRE_FIELDS(mode, limit, holders, waiters, token, first_holder, first_waiter)
    };
    const Head& head() const { return head_; }
    bool exists() const { return head_.holders + head_.waiters > 0; }
    std::optional<Claim> claim_of(const Bytes& lease);
    std::vector<Claim> holders(size_t most);
    std::vector<Claim> waiters(size_t most);

    // Whether a request with this mode and limit is compatible with the holders and waiters.
    bool suits(Mode mode, uint64_t limit) const;
    // Whether a request with this mode and limit would get the lock at once.
    bool is_free_for(Mode mode, uint64_t limit) const;
    // Requires: suits() is true, and the lease is below its limit and has no claim on this lock.
    Claim add(const Request& request);
    void set_value(Claim claim, const Bytes& value);
    void remove(const Claim& claim);

private:
    std::vector<Claim> claims(Kind kind, uint64_t from, size_t most);
    bool admits(Mode mode) const;
    void hold(Claim& claim, bool has_new_token);
    void promote(Claim& waiter, bool has_new_token);
    void serve_queue();
    void put(Kind kind, const Claim& claim);
    void save();

    Store& store_;
    const Bytes name_;
    Head head_;
};

}  // namespace asterias::lock
