// sim/world/topics/ownership.h: judges which member of a consumer group owns a partition. It uses
// only the order of the members' requests and answers, and no clock.
// 1. A claim lasts from the answer that assigns a partition until the member gives it up.
// 2. A claim is superseded when another member receives the partition, in answer to a request that
//    it sent after the claim began.
// 3. A member that still has a superseded claim must have been removed from the group. So if a
//    later heartbeat of that member succeeds, the partition has two owners.
// 4. A later commit under a superseded claim must fail.
// Requires: a member ID is not used again after its member was removed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace asterias::sim {

class Ownership {
public:
    using Tick = uint64_t;
    using Breach = std::optional<std::string>;

    // Call this when a request is sent.
    Tick tick() { return ++clock_; }

    // Returns the number of the new claim. A claim that is not judged is never superseded.
    size_t grant(const std::string& member, int32_t partition, Tick asked_at,
                 bool is_judged = true);
    void release(size_t claim) { claims_[claim].is_held = false; }
    // These two report a request that has succeeded. For a heartbeat, the claim is still held.
    Breach heartbeat(size_t claim, Tick asked_at);
    Breach commit(size_t claim, Tick asked_at) const;

    // Whether a member holds the partition, and has a successful heartbeat that it sent later.
    bool is_owned_since(int32_t partition, Tick since) const;

private:
    struct Claim {
        std::string member;
        int32_t partition = 0;
        Tick began_at = 0, confirmed_at = 0;
        bool is_judged = true, is_held = true;
        std::optional<Tick> superseded_at{};
    };

    Breach if_superseded(size_t claim, Tick asked_at, const std::string& deed) const;

    Tick clock_ = 0;
    std::vector<Claim> claims_;
    std::map<int32_t, std::vector<size_t>> standing_;  // by partition, the claims not superseded
};

}  // namespace asterias::sim
