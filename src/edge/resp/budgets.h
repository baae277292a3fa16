// edge/resp/budgets.h: the limits on the buffers of all connections of a door together. Each budget
// resumes the connections that wait for it through their Intake. Threading: one shard.
#pragma once

#include <algorithm>
#include <deque>
#include <map>

#include "edge/resp/context.h"

namespace asterias::edge_resp {

// Limits the memory of incomplete requests. All connections of a door together may hold
// requests-bytes-max. Above that, connections with larger requests wait, in the order in which they
// reached the limit. One of them at a time, the favourite, may continue in any case, so that there
// is always progress. While others wait, it is closed unless it completes its request in two
// seconds. A connection is never charged for more than twice what it has sent.
class RequestBudget {
public:
    // A request up to this size never waits, because the runtime may buffer this much anyway.
    static constexpr size_t kSmallRequest = 64 * 1024;
    struct Claim {
        size_t held = 0;    // the bytes charged to the connection
        size_t wanted = 0;  // the bytes that the connection needs to continue
    };

    explicit RequestBudget(const Context& door) : door_(door), timer_(door.gateway.shard) {}

    size_t bytes() const { return bytes_; }
    bool may_hold(const Client& client, const Claim& claim) {
        return claim.wanted <= std::max(kSmallRequest, claim.held) || may_grow(client, claim);
    }
    void charge(Claim& claim, size_t bytes) {
        const size_t before = std::exchange(claim.held, bytes);
        bytes_ += bytes - before;
        door_.metrics.unfinished.set(static_cast<int64_t>(bytes_));
        if (bytes < before) let_in();
    }
    void call_when_room(const Client& client);
    void request_ended(uint64_t client) {
        if (favourite_ != client) return;
        favourite_ = 0;
        timer_.cancel();
        let_in();
    }

private:
    bool fits(const Claim& claim) const;
    bool may_grow(const Client& client, const Claim& claim);
    void let_in();
    void favour(const Client& client);
    void next_favourite(Client* late);

    const Context& door_;
    size_t bytes_ = 0;
    std::deque<Weak<Client>> waiting_;
    uint64_t favourite_ = 0;  // the id of a client, or 0 for none
    Timer timer_;
};

// Limits unread replies. The door stops reading from a client that reads its replies slowly. But
// many clients send a whole pipeline before they read anything, and then both sides would wait for
// ever. So a client that reads nothing at all may keep sending, beyond unsent-bytes-max, as long as
// all such clients together stay below replies-bytes-max. Beyond that, the connection with the most
// unread replies is closed if its client has read nothing for five seconds.
class UnreadBudget {
public:
    explicit UnreadBudget(const Context& door) : door_(door), timer_(door.gateway.shard) {}

    void watch(const Client& client, size_t unsent);
    void release(size_t bytes) { bytes_ -= bytes; }

private:
    struct Unread {
        Weak<Client> client;
        size_t unsent;          // the unsent bytes at the last check
        Instant read, allowed;  // when the client last read, and was last allowed to send more
    };
    void look_later();
    void look();

    const Context& door_;
    std::map<uint64_t, Unread> watched_;
    size_t bytes_ = 0;  // the total granted beyond unsent-bytes-max
    Timer timer_;
};

}  // namespace asterias::edge_resp
