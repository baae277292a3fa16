// core/balance/balancer.h: chooses among the instances of one service.
// 1. An instance that is ejected, or has the weight 0, is chosen only if no other one is left.
// 2. An instance is ejected when it cannot be reached, or after some failures in a row. Failures
//    eject at most half of the instances, because a bad request fails at all of them.
// 3. A success ends an ejection. After its time, one more failure renews it.
// 4. A hash leads to the same instance on every node. When an instance comes or goes, only the
//    hashes that lead to it move.
// 5. The other methods choose a near instance, unless all of those are ejected or were tried.
// Threading: one owner.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/time.h"

namespace asterias::balance {

enum class Method : uint8_t { Fewest, RoundRobin, Hash };

struct MemberAddress {
    std::string id, host;
    uint16_t port = 0, weight = 1;
    bool is_near = false;  // it is in the region of this node
};

// It outlives its registration for as long as a call has it.
struct Member {
    const std::string id, host;
    const uint16_t port;
    const uint64_t seed;  // of its ID
    uint16_t weight = 1;
    uint32_t active = 0;    // calls
    uint32_t failures = 0;  // in a row
    Instant ejected_until{};
    int64_t credit = 0;  // of the round robin
    bool is_near = false;
};
using MemberPtr = std::shared_ptr<Member>;

struct Ejection {
    uint32_t after = 5;  // failures in a row; 0 for never
    Duration time = seconds(10);
};

class Balancer {
public:
    enum class AttemptOutcome : uint8_t { Fine, Failed, Unreachable };

    // Keeps what it knows of the members that stay. Returns true if one is new.
    bool replace(const std::vector<MemberAddress>& places);
    const std::vector<MemberPtr>& members() const { return members_; }

    // `number` is the hash for Method::Hash, and else a random one. A member in `tried` is chosen
    // last of all. Returns null if there are no members. The caller counts Member::active.
    MemberPtr choose(Method method, uint64_t number, std::span<const MemberPtr> tried, Instant now);
    // Whether choose() would find a member that is neither tried nor ejected.
    bool has_fresh(std::span<const MemberPtr> tried, Instant now) const;
    // Returns true if this has ejected the member.
    bool record(Member& member, AttemptOutcome outcome, const Ejection& ejection, Instant now);

private:
    template <typename Fits>
    const MemberPtr* choose_among(Method method, uint64_t number, Fits fits);

    std::vector<MemberPtr> members_;
    bool has_near_ = false;
};

}  // namespace asterias::balance
