// sim/world/topics/history.h: what the clients of a topic sent, read and owned (`world topics=N`),
// and the judges of that.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace asterias::sim {

// What the clients of a topic sent and read (`world topics=N`), and its judge. The log is what a
// reader of committed records finds at the end.
// 1. No record is in the log twice, and the records of one producer keep their order.
// 2. An acknowledged record is at its offset, unless its transaction has not committed.
// 3. A transaction is in the log wholly or not at all, and an aborted one is not.
// 4. Each earlier fetch has returned exactly the log's records between its offsets.
// Threading: values and pure functions.

// Things name each other by their place in these vectors.
struct TopicHistory {
    enum class Fate : uint8_t { Aborted, Unknown, Committed };
    struct Sent {
        uint64_t producer = 0;
        int32_t partition = 0;
        std::optional<size_t> transaction{};
        std::optional<int64_t> offset{};  // if it was acknowledged
    };
    struct Reading {
        int32_t partition = 0;
        int64_t from = 0, until = 0;
        std::map<int64_t, size_t> records{};  // by offset
    };

    std::vector<Sent> records;
    std::vector<Fate> transactions;  // Aborted until its producer asks to commit it
    std::vector<Reading> readings;
    std::map<int32_t, std::map<int64_t, size_t>> log;  // by partition and offset
};

// The first breach. Requires: the log is read.
std::optional<std::string> judge(const TopicHistory& history);

// Judges which member of a consumer group owns a partition. It uses only the order of the members'
// requests and answers, and no clock.
// 1. A claim lasts from the answer that assigns a partition until the member gives it up.
// 2. A claim is superseded when another member receives the partition, in answer to a request that
//    it sent after the claim began.
// 3. A member that still has a superseded claim must have been removed from the group. So if a
//    later heartbeat of that member succeeds, the partition has two owners.
// 4. A later commit under a superseded claim must fail.
// Requires: a member ID is not used again after its member was removed.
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
