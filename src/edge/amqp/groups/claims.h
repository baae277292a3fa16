// edge/amqp/groups/claims.h: what a channel has to know about its deliveries if they come from
// several groups of queues. Threading: values.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "facet/queue/groups/places.h"

namespace asterias::edge_amqp {

// Each group numbers its claims by itself. A channel sees the group in the top byte of the number.
inline constexpr int kClaimBits = 56;
constexpr uint64_t claim_in(queue::Group group, uint64_t own) { return group << kClaimBits | own; }
constexpr queue::Group group_of_claim(uint64_t claim) { return claim >> kClaimBits; }
constexpr uint64_t own_number_of(uint64_t claim) { return claim % (uint64_t{1} << kClaimBits); }

// Finds the oldest claim of one group that is not settled.
class Settled {
public:
    uint64_t oldest() const { return oldest_; }
    void add(uint64_t first, uint64_t count);

private:
    uint64_t oldest_ = 1;
    std::map<uint64_t, uint64_t> beyond_;  // the first and the end of each range; none adjoin
};

// The prefetch of a whole channel. Each group applies it to its own claims, and this class applies
// it to their sum. Groups whose claims had to wait take turns.
class SharedPrefetch {
public:
    void set_limit(uint64_t limit) { limit_ = limit; }
    // Returns the waiting group that may deliver now.
    std::optional<queue::Group> next() const;
    bool is_waiting(queue::Group group) const;
    // Returns true if the group may deliver a claim now. Otherwise the group waits for its turn.
    bool admits(queue::Group group);
    void end_turn(queue::Group group) { std::erase(turns_, group); }
    void add(uint64_t claim);
    void remove(uint64_t first, uint64_t count);

private:
    bool has_room() const { return limit_ == 0 || unacked_.size() < limit_; }

    uint64_t limit_ = 0;
    std::set<uint64_t> unacked_;  // only those that were delivered under a limit
    std::deque<queue::Group> turns_;
};

}  // namespace asterias::edge_amqp
