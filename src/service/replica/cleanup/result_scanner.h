// service/replica/cleanup/result_scanner.h: finds the stored results of requests
// (kv::RequestResult) that are past their deadline, for a leader, which puts the deletions into the
// log. A result may stay longer than its deadline, so there is no index: an hourly walk reads the
// head of each. The walks follow the monotonic clock. Otherwise a wall clock that is set right
// would start one at once, and delete a young result, whose client is about to retry.
//
// A step holds the keys that its scan found, and reads them again. touch() releases a key that is
// written meanwhile, so the deletion of front() is right at that moment.
// Threading: one shard.
#pragma once

#include <set>

#include "service/replica/apply/applier.h"

namespace asterias::replica {

class ResultScanner {
public:
    ResultScanner(Group& group, Applier& applier) : group_(group), applier_(applier) {}

    // A lead begins or ends.
    void reset();
    bool is_due() const { return !reading_ && held_.empty() && now() >= next_walk_; }
    // Begins the next step if it is due. The engine has all that was applied.
    void search();
    // The leader proposes a write of this result.
    void touch(const Bytes& key) { held_.erase(key); }

    // The next key to delete, or nullptr.
    const Bytes* front() const { return reading_ || held_.empty() ? nullptr : &*held_.begin(); }
    void pop() { held_.erase(held_.begin()); }

private:
    port::Task<> step(uint64_t lead);
    void end_walk();
    void give_up(const Error& error);
    bool is_expired(const Bytes& head) const;
    Instant now() const { return group_.parts.shard.clock().now(); }

    Group& group_;
    Applier& applier_;
    uint64_t lead_ = 0;  // a step of an earlier lead is void
    Instant next_walk_{};
    Bytes from_;  // where the walk continues; empty: at the beginning
    bool reading_ = false;
    std::set<Bytes> held_;
};

}  // namespace asterias::replica
